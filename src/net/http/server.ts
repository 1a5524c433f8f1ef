/** HTTP and WebSocket on one port, on the TCP of either runtime. Knows no route and limits no body. */
import { portError } from "../../lib/listen_errors.ts";
import { sleep } from "../../lib/sleep.ts";
import { HttpConnection } from "./connection.ts";
import type { Listen, StreamListener } from "./stream.ts";
import type { HttpServer, ServeOptions } from "./types.ts";

/** How long {@link HttpServer.stop} waits for answers that are being sent before it cuts the connections, in milliseconds. */
const stopGraceMs = 250;
/** How often connections are checked: a peer that is silent for two such times counts as dead. Milliseconds. */
const sweepMs = 60_000;
/** How many refused clients may still be reading their answer; the first of them is cut off for the next one. */
const refusalsMax = 8;

export function serveHttp(options: ServeOptions, listenPlain: Listen): HttpServer {
  const { listen: listenTcp = listenPlain } = options;
  /** The connections that have been idle for longest come first. */
  const connections = new Set<HttpConnection>();
  const refused = new Set<HttpConnection>();
  const { connectionLimit: limit } = options;
  const accept: Parameters<Listen>[1] = (stream) => {
    const hasRoom = limit === undefined || connections.size < limit.connectionsMax() || closeIdle();
    const among = hasRoom ? connections : refused;
    const connection = new HttpConnection(stream, options, {
      idle(waiting) {
        connections.delete(waiting);
        connections.add(waiting);
      },
      closed: (gone) => void among.delete(gone),
    });
    among.add(connection);
    if (hasRoom) return connection;
    const response = limit.refuse();
    void connection.finish(response);
    const [oldest] = refused;
    if (refused.size > refusalsMax) oldest?.destroy();
    return connection;
  };
  /** Makes room for a new client by closing the connection that has been idle for longest. */
  function closeIdle(): boolean {
    const since = performance.now() - (limit?.idleMsMin ?? 0);
    for (const connection of connections) {
      if ((connection.idleSince ?? Infinity) > since) continue;
      connections.delete(connection);
      connection.destroy();
      limit?.closedIdle();
      return true;
    }
    return false;
  }
  const listener = listen(options, listenTcp, accept);
  const sweeper = setInterval(() => {
    const now = performance.now();
    for (const connection of connections) connection.sweep(now);
  }, sweepMs);
  sweeper.unref();
  let stopped: Promise<void> | null = null;
  const bound = Promise.resolve(listener.bound).catch((error: unknown) => {
    throw portError(error, options);
  });
  bound.catch(() => undefined); // told to those who wait for it
  return {
    get port() {
      return listener.port;
    },
    bound,
    get connections() {
      return connections.size;
    },
    stop: () => (stopped ??= stop()),
  };
  async function stop(): Promise<void> {
    clearInterval(sweeper);
    listener.close();
    const answers = [...connections].flatMap(({ answering }) => (answering === null ? [] : [answering]));
    for (const connection of connections) if (connection.answering === null) void connection.finish(null);
    await Promise.race([Promise.all(answers), sleep(stopGraceMs)]);
    await sleep(0); // lets the last answer leave
    for (const connection of [...connections, ...refused]) connection.destroy();
  }
}

function listen(options: ServeOptions, listenTcp: Listen, accept: Parameters<Listen>[1]): StreamListener {
  try {
    return listenTcp(options, accept);
  } catch (error) {
    throw portError(error, options);
  }
}
