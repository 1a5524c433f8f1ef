/** Tries the ports of a node before its start changes the data directory. */
import { once } from "node:events";
import { createServer } from "node:net";
import type { HostPort } from "../../api/server_list.ts";
import { Disposals } from "../../lib/disposals.ts";
import { portError } from "../../lib/listen_errors.ts";
import { isError } from "../../lib/system_errors.ts";
import { canBind } from "../../host/can_bind.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { listenError } from "../../transport/mod.ts";
import type { Addresses, NodeSettings } from "../settings.ts";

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

/** Listens, which reports the same error as the real listener. */
async function hold({ host, port }: HostPort, held: Disposals): Promise<void> {
  const server = createServer((socket) => socket.destroy());
  await once(server.listen({ host, port, exclusive: true }), "listening");
  held.defer(() => new Promise((resolve) => server.close(() => resolve())));
}
