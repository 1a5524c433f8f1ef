/** The TCP listener of the current runtime. */
import { expect, test } from "bun:test";
import { currentRuntime } from "../../../src/runtime/current.ts";
import { freePort } from "../../helpers/free_port.ts";

test("a port can be bound again as soon as its listener has released it", async () => {
  const runtime = await currentRuntime();
  const address = { hostname: "127.0.0.1", port: await freePort() };
  for (let round = 0; round < 3; round++) {
    const listener = runtime.listen(address, () => {
      throw new Error("no client connects");
    });
    await listener.bound;
    expect(listener.port).toBe(address.port);
    listener.close();
    await listener.released;
  }
});
