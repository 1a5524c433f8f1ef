/** Asks the TLS library whether it accepts a certificate, by a handshake of this process with itself in memory. */
import { Duplex } from "node:stream";
import { connect, createServer, type TLSSocket } from "node:tls";
import { asProaError, type ProaError } from "../../lib/errors.ts";
import { errorCode } from "../../lib/system_errors.ts";
import type { Usage } from "./certificate_fields.ts";
import { checkLoadable, obstacleError, obstacleIn } from "./checks.ts";
import type { ClientMaterial, TlsPaths } from "./credentials.ts";
import { parseCertificate } from "./inspect.ts";
import { unknownObstacle } from "./obstacles.ts";
import { handshakeTimeoutMs, serverMaterial } from "./terminator.ts";

/**
 * Why a peer on the same runtime would refuse the certificate in `material` for `usage`; null if it would accept it.
 * Without a CA in `material`, the chain is not verified. The material must have passed `checkMaterial`.
 */
export async function findRefusal(material: ClientMaterial, paths: TlsPaths, usage: Usage): Promise<ProaError | null> {
  try {
    checkLoadable(material, paths);
  } catch (error) {
    return asProaError(error);
  }
  const verdict = await handshake(material, usage);
  if (verdict === null) return null;
  const leaf = parseCertificate(material.cert ?? "", paths.cert ?? "");
  return obstacleError(leaf, paths.cert ?? "", obstacleIn(material, usage) ?? unknownObstacle(verdict));
}

/** The library's code for a refusal; null if there was none in time. */
function handshake(material: ClientMaterial, usage: Usage): Promise<string | null> {
  const serverEnd: Duplex = endOfPipe(() => clientEnd);
  const clientEnd: Duplex = endOfPipe(() => serverEnd);
  const open = [serverEnd, clientEnd];
  let timer: ReturnType<typeof setTimeout> | undefined;
  const verdict = new Promise<string | null>((resolve) => {
    const onError = (error: Error): void => resolve(errorCode(error) ?? error.message);
    const onSecure = (socket: TLSSocket, verified: Usage): void => {
      if (verified !== usage) return;
      resolve(socket.authorized || material.ca === undefined ? null : String(socket.authorizationError));
    };
    const server = createServer({ ...serverMaterial(material), requestCert: true, rejectUnauthorized: false });
    server.on("secureConnection", (socket) => {
      open.push(socket.on("error", onError));
      onSecure(socket, "client");
    });
    server.on("tlsClientError", onError).emit("connection", serverEnd);
    const options = { ...material, socket: clientEnd, rejectUnauthorized: false, checkServerIdentity: () => undefined };
    const client: TLSSocket = connect(options, () => onSecure(client, "server"));
    open.push(client.on("error", onError));
    timer = setTimeout(() => resolve(null), handshakeTimeoutMs);
  });
  return verdict.finally(() => {
    clearTimeout(timer);
    for (const stream of open) stream.destroy();
  });
}

function endOfPipe(other: () => Duplex): Duplex {
  return new Duplex({
    read: () => undefined,
    write(chunk, _encoding, done) {
      setImmediate(() => other().push(chunk)); // the library is not reentrant
      done();
    },
  });
}
