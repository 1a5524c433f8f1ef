/** Tries the ports of a node before its start changes the data directory. */
import { lookup } from "node:dns/promises";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import type { HostPort } from "../../api/server_list.ts";
import { Disposals } from "../../lib/disposals.ts";
import { portError } from "../../lib/listen_errors.ts";
import { hasCode, isError } from "../../lib/system_errors.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { listenError } from "../../transport/mod.ts";
import type { Addresses, NodeSettings } from "../settings.ts";

/** A local connection is refused at once, unless a firewall drops it. Milliseconds. */
const refusalMs = 200;

/** Throws PORT_BUSY or LOCAL_RESOURCE. A port that is given twice is held, so that its second use fails. */
export function checkPorts(settings: NodeSettings, { replicate, service }: Addresses, runtime: Runtime): Promise<void> {
  const clients = clientAddresses(settings, service);
  const tcpAddresses = settings.transport === "udp" ? clients : [replicate, ...clients];
  return Disposals.during(async (held) => {
    const check = async (address: HostPort): Promise<void> => {
      if (address.port === 0) return;
      const isRepeated = tcpAddresses.filter(({ port }) => port === address.port).length > 1;
      if (isRepeated || !(await canBind(address))) await hold(address, held);
    };
    if (settings.transport === "udp") {
      const socket = await runtime.openUdp({
        hostname: replicate.host,
        port: replicate.port,
        receive: () => undefined,
      });
      held.defer(() => socket.close());
    } else {
      await check(replicate).catch((error: unknown) => {
        throw isError(error) ? listenError(error, replicate) : error;
      });
    }
    for (const { host, port } of clients) {
      await check({ host, port }).catch((error: unknown) => {
        const known = portError(error, { hostname: host, port });
        if (known !== error) throw known; // otherwise the real listener decides
      });
    }
  });
}

function clientAddresses({ etcdMember, etcdPort }: NodeSettings, service: HostPort): readonly HostPort[] {
  if (etcdMember === undefined) return etcdPort === undefined ? [service] : [service, { ...service, port: etcdPort }];
  const listeners = etcdMember.listeners.filter(({ path }) => path === undefined);
  return etcdMember.wantsServicePort ? [service, ...listeners] : listeners;
}

/**
 * Binds the address without listening, because a client cannot know the outcome of a write whose connection is accepted
 * and dropped. Only an outgoing connection can do that. It goes to port 0 of the same address, where nothing can listen.
 * False if the result is unclear, as on Windows.
 */
async function canBind({ host, port }: HostPort): Promise<boolean> {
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

/** Listens, which reports the same error as the real listener. */
async function hold({ host, port }: HostPort, held: Disposals): Promise<void> {
  const server = createServer((socket) => socket.destroy());
  await once(server.listen({ host, port, exclusive: true }), "listening");
  held.defer(() => new Promise((resolve) => server.close(() => resolve())));
}
