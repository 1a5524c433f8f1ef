/** Tests a local TCP address without accepting connections on it. */
import { lookup } from "node:dns/promises";
import { connect } from "node:net";
import { hasCode } from "../lib/system_errors.ts";

/** A local connection is refused at once, unless a firewall drops it. Milliseconds. */
const refusalMs = 200;

/**
 * Binds the address without listening, because a client cannot know the outcome of a write whose connection is accepted
 * and dropped. Only an outgoing connection can do that. It goes to port 0 of the same address, where nothing can listen.
 * False also if the result is unclear, as on a system that rejects port 0. The caller must then listen to find out.
 */
export async function canBind({ host, port }: { readonly host: string; readonly port: number }): Promise<boolean> {
  try {
    const { address } = await lookup(host);
    const socket = connect({ host: address, port: 0, localAddress: address, localPort: port, timeout: refusalMs });
    return await new Promise((resolve) => {
      let isRefused = false;
      socket.on("error", (error) => (isRefused = hasCode(error, "ECONNREFUSED")));
      socket.on("timeout", () => socket.destroy());
      socket.on("close", () => resolve(isRefused));
    });
  } catch {
    return false;
  }
}
