/** A TLS listener that replaces a plain listener, for the HTTP server or any other protocol. */
import { listenForSockets } from "../http/node_listener.ts";
import type { Listen } from "../http/stream.ts";
import { TlsTerminator, type TlsServerOptions } from "./terminator.ts";
import { SocketStream } from "../http/socket_stream.ts";

/** Listens like {@link Runtime.listen}, but binds the port asynchronously; see `bound` in the result. */
export function listenWithTls(options: TlsServerOptions): Listen {
  const terminator = new TlsTerminator(options);
  return (address, accept) =>
    listenForSockets(address, (raw) => {
      const stream = new SocketStream(raw);
      stream.receiver = accept(stream);
      terminator.unwrap(raw, (socket, client) => stream.open(socket, client));
    });
}
