/**
 * The server side of TLS, on TCP connections that were accepted elsewhere. Detects TLS by the first byte, and
 * identifies the client by its certificate. Each new connection uses the current certificates.
 */
import type { Socket } from "node:net";
import { createServer, type Server, type TlsOptions, type TLSSocket } from "node:tls";
import type { Logger } from "../../lib/logger.ts";
import { errorCode } from "../../lib/system_errors.ts";
import { onNode } from "../../lib/on_node.ts";
import { type ClientConnection, PlainClient } from "../http/client_connection.ts";
import { reportInternalError } from "../http/failure_boundary.ts";
import { newClientOf } from "./client_certificate.ts";
import type { ClientMaterial, TlsCredentials, TlsMaterial } from "./credentials.ts";
import { parseCertificate, usagesIn } from "./inspect.ts";
import { keyUsageErrorCode, missingDigitalSignature } from "./obstacles.ts";
import { splitPem, pemOf } from "./pem.ts";
import { applyRestrictions, type TlsRestrictions } from "./restrictions.ts";
import type { OpenConnections } from "./open_connections.ts";
import { listenForSockets } from "../http/node_listener.ts";
import type { Listen } from "../http/stream.ts";
import { SocketStream } from "../http/socket_stream.ts";

export interface TlsServerOptions {
  readonly credentials: TlsCredentials;

  /** The ALPN protocols in order of preference, such as `h2`. If omitted, no protocol is negotiated. */
  readonly protocols?: readonly string[] | undefined;
  readonly restrictions?: TlsRestrictions | undefined;
  readonly connections?: OpenConnections | undefined;
  readonly logger: Logger;
}

/** Takes over the connection. `socket` carries the plaintext, and is paused. */
export type ConnectionCallback = (socket: Socket, client: ClientConnection) => void;

type SecureCallback = (socket: TLSSocket, client: ClientConnection) => void;

/** The first byte of a TLS connection, which marks a handshake record. No HTTP method or proa frame begins with it. */
const handshakeRecord = 0x16;
/** How long the other end may take for a handshake. Milliseconds. */
export const handshakeTimeoutMs = 20_000;

export class TlsTerminator {
  private cachedServer: { readonly material: TlsMaterial; readonly server: Server } | null = null;
  /** Connections whose handshake is in progress, by {@link connectionKey}. */
  private readonly pendingHandshakes = new Map<string, SecureCallback>();
  private hasWarned = false;

  constructor(private readonly options: TlsServerOptions) {}

  /** `done` is called once, after the client's first bytes or its handshake, unless the connection closes first. */
  unwrap(raw: Socket, done: ConnectionCallback): void {
    raw.once("data", (first: Uint8Array) =>
      runGuarded(raw, () => {
        raw.pause();
        raw.unshift(first);
        if (first[0] === handshakeRecord) this.startHandshake(raw, done);
        else done(raw, new PlainClient(() => raw.remoteAddress));
      }),
    );
  }

  private startHandshake(raw: Socket, done: ConnectionCallback): void {
    const material = this.options.credentials.current();
    if (material.isUnloadable === true) return void raw.destroy();
    const key = connectionKey(raw);
    let secure: Socket | null = null;
    const track = this.options.connections?.add(raw);
    const onSecure: SecureCallback = (socket, client) => {
      secure = socket;
      track?.(socket);
      done(socket, client);
    };
    // The connections of a Unix socket have no address that tells them apart, so each gets its own server.
    const isUnnamed = raw.remotePort === undefined;
    if (!isUnnamed) this.pendingHandshakes.set(key, onSecure);
    raw.once("close", () => {
      if (this.pendingHandshakes.get(key) === onSecure) this.pendingHandshakes.delete(key);
      // If a client closes right after its handshake, Bun closes `raw` while the TLS socket keeps the descriptor.
      secure?.destroy();
    });
    (isUnnamed ? this.newServer(material, () => onSecure) : this.server(material)).emit("connection", raw);
  }

  private takePending(socket: TLSSocket): SecureCallback | undefined {
    const key = connectionKey(socket);
    const done = this.pendingHandshakes.get(key);
    this.pendingHandshakes.delete(key);
    return done;
  }

  private onSecure(socket: TLSSocket, done: SecureCallback | undefined): void {
    if (done === undefined) return void socket.destroy();
    socket.pause();
    done(socket, applyRestrictions(newClientOf(socket), socket, this.options.restrictions));
  }

  /** A server that never listens. Accepted connections are passed to it. */
  private server(material: TlsMaterial): Server {
    if (this.cachedServer?.material === material) return this.cachedServer.server;
    try {
      this.cachedServer = { material, server: this.newServer(material, (socket) => this.takePending(socket)) };
    } catch (error) {
      if (this.cachedServer === null) throw error;
      reportInternalError("certificate", error);
      this.cachedServer = { material, server: this.cachedServer.server }; // the previous certificate stays in use
    }
    return this.cachedServer.server;
  }

  private newServer(material: TlsMaterial, callbackOf: (socket: TLSSocket) => SecureCallback | undefined): Server {
    const { protocols } = this.options;
    const server = createServer({
      ...serverMaterial(material),
      minVersion: "TLSv1.2",
      ...this.options.restrictions?.handshake,
      requestCert: true,
      rejectUnauthorized: false, // a response can explain the problem, and a TLS alert cannot
      handshakeTimeout: handshakeTimeoutMs,
      allowHalfOpen: true,
      ...(protocols !== undefined && { ALPNProtocols: [...protocols] }),
    });
    server.on("secureConnection", (socket) => runGuarded(socket, () => this.onSecure(socket, callbackOf(socket))));
    server.on("tlsClientError", (error, socket) => {
      this.logFailure(errorCode(error) ?? error.message);
      socket.destroy();
    });
    return server;
  }

  /** Anyone can cause a failure, so only the first of those that a response cannot explain is a warning. */
  private logFailure(code: string): void {
    const { logger } = this.options;
    if (code !== keyUsageErrorCode || this.hasWarned) return logger.log("debug", "no TLS connection", { reason: code });
    this.hasWarned = true;
    const { reason, hint } = missingDigitalSignature;
    logger.log("warn", "no TLS connection", { reason: `the certificate of a client or peer ${reason}`, hint });
  }
}

/** The options with which a server presents and trusts `material`. */
export function serverMaterial(material: ClientMaterial): TlsOptions {
  const { ca = "", allowPartialTrustChain = false } = material;
  return onNode && allowPartialTrustChain ? { ...material, ca: splitPem(ca).map(toTrustAnchor) } : material;
}

/** OpenSSL's trust settings in DER: a list of trusted usages that holds only `clientAuth`. */
const trustedForClients = Buffer.from("300c300a06082b06010505070302", "hex");

/**
 * The servers of Node.js ignore `allowPartialTrustChain`. OpenSSL also ends a chain at a certificate that has trust
 * settings, as `openssl x509 -addtrust` writes them. The settings would override the usages of the CA.
 */
function toTrustAnchor(pem: string): string {
  const { raw } = parseCertificate(pem, "the CA file");
  if (usagesIn(raw)?.includes("client") === false) return pem;
  return pemOf({ label: "TRUSTED CERTIFICATE", base64: Buffer.concat([raw, trustedForClients]).toString("base64") });
}

function runGuarded(socket: Socket, run: () => void): void {
  try {
    run();
  } catch (error) {
    reportInternalError("connection", error);
    socket.destroy();
  }
}

/** A unique key for an open connection, which is the same for its TCP socket and its TLS socket. */
function connectionKey({ remoteAddress, remotePort, localAddress, localPort }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;
}

/**
 * Listens like {@link Runtime.listen}, but binds the port asynchronously; see `bound` in the result. Plain connections are
 * accepted too, so that the protocol can respond with its own error that TLS is required.
 */
export function listenWithTls(options: TlsServerOptions): Listen {
  const terminator = new TlsTerminator(options);
  return (address, accept) =>
    listenForSockets(address, (raw) => {
      const stream = new SocketStream(raw);
      stream.receiver = accept(stream);
      terminator.unwrap(raw, (socket, client) => stream.open(socket, client));
    });
}
