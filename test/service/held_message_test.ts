/** A message of a stream that waits at the gate was authorized under an earlier policy. */
import { expect, test } from "bun:test";
import { ownCaller } from "../../src/service/access/access.ts";
import { Caller } from "../../src/service/access/caller.ts";
import { holdMessage } from "../../src/service/access/startup_gate.ts";
import { connect } from "../../src/connect.ts";
import { withSingleNode } from "../cluster/single_node.ts";

test("a held message does not reach a client whose token has ended with its secret", () =>
  withSingleNode(async ({ client, endpoint, service: { context } }) => {
    const credentials = { user: "root", password: "secret" };
    await client.admin.addUser({ name: "root", password: "secret", roles: ["root"] });
    await client.admin.setAuth(true);
    const { token } = await client.admin.signIn(credentials);
    const caller = new Caller("127.0.0.1", { ...ownCaller.credentials, authorization: `Bearer ${token}` });
    await context.access.identify(caller);
    expect(await holdMessage(context, caller, 0)).toBeNull();

    using root = connect({ endpoints: [endpoint], credentials, timeoutMs: 30_000 });
    await root.admin.setAuth(false);
    await client.admin.setAuth(true); // replaces the secret, as the end of a CA does
    expect((await holdMessage(context, caller, 0))?.code).toBe("UNAUTHORIZED");
  }));
