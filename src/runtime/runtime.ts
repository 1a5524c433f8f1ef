/** The port to the JavaScript runtime: what Bun, Deno and Node.js do differently, and nothing that they share. */
import type { Listen } from "../net/http/stream.ts";
import type { HttpServer, ServeOptions } from "../net/http/types.ts";
import type { SocketFunctions } from "./unix_datagram.ts";

/** How freely a node uses memory: what makes it fast under load, or as little as it can do with. */
export type MemoryUse = "normal" | "small";

export interface Runtime {
  readonly name: "bun" | "deno" | "node";
  readonly version: string;
  /** The command that runs this very program again, without arguments: the compiled binary, or a runtime and its entry file. */
  readonly self: readonly string[];
  /** Makes this process fit to serve for long. May begin the whole program anew, once, as the same process: call it before anything is opened or written. */
  prepareToServe(memory?: MemoryUse): void;
  /** Variables for the environment of a node that this process starts: with them it does not begin anew. */
  readonly nodeEnvironment: Readonly<Record<string, string>>;
  /** Opens (and creates) a SQLite database. Throws {@link SqliteError}. */
  openSqlite(path: string): SqliteDatabase;
  /** Listens for HTTP and WebSocket. Throws a `ProaError` with PORT_BUSY when the port is taken. */
  serve(options: ServeOptions): HttpServer;
  /** Listens for plain TCP connections. Throws as the runtime does; `listenWithTls` does the same for those with TLS. */
  listen: Listen;
  /** Opens a UDP port. Rejects with a `ProaError` with PORT_BUSY when the port is taken. */
  openUdp(options: UdpOptions): Promise<UdpSocket>;
  /** What sends datagrams to Unix sockets, by `unix_datagram.ts`. Rejects where the system has no such library. */
  openSocketFunctions(): Promise<SocketFunctions>;
}

export interface UdpOptions {
  /** An address, or a name for one, of this machine. */
  readonly hostname: string;
  /** 0 lets the system choose; {@link UdpSocket.port} tells. */
  readonly port: number;
  /** Called for every datagram, from any sender. The bytes are the callee's. What it throws is uncaught, and no error of the socket. */
  readonly receive: (datagram: Uint8Array) => void;
  /** Told of each packet that the system refuses to send because it is too large, during {@link UdpSocket.send} or later. */
  readonly onTooLarge?: (packet: UdpPacket) => void;
}

export interface UdpAddress {
  /** An IP address. */
  readonly address: string;
  readonly port: number;
}

export interface UdpPacket {
  /** 65,507 bytes at most. */
  readonly datagram: Uint8Array;
  readonly to: UdpAddress;
}

export interface UdpSocket {
  readonly port: number;
  /** Whether it speaks IPv6; then IPv4 addresses have to be written as `::ffff:10.0.0.1`. */
  readonly isIpv6: boolean;
  /** Those that the system does not take are lost, and hold back no others. Never throws. */
  send(packets: readonly UdpPacket[]): void;
  close(): void;
}

/** A cell as SQLite keeps it. Blobs are `Uint8Array`; the caller owns what it is given. */
export type SqliteValue = string | number | Uint8Array | null;
/** What a statement takes: integers beyond those of JavaScript, too, which no row gives back. */
export type SqliteParameter = SqliteValue | bigint;
export type SqliteRow = Readonly<Record<string, SqliteValue>>;

export interface SqliteDatabase {
  /** Runs statements that return nothing. */
  exec(sql: string): void;
  /** Compiles one statement, to be used many times. */
  prepare(sql: string): SqliteStatement;
  /** Waits until the drive has written its cache, on platforms where a commit in WAL mode does not. */
  flushDrive?(): void;
  close(): void;
}

export interface SqliteStatement {
  run(...parameters: readonly SqliteParameter[]): void;
  /** The first row, or null. */
  get(...parameters: readonly SqliteParameter[]): SqliteRow | null;
  all(...parameters: readonly SqliteParameter[]): readonly SqliteRow[];
}

/** A failure of SQLite with its symbolic primary code, such as `SQLITE_BUSY` or `SQLITE_IOERR`. */
export class SqliteError extends Error {
  override readonly name = "SqliteError";
  constructor(
    readonly code: string,
    message: string,
    options?: { readonly cause?: unknown },
  ) {
    super(message, options);
  }
}
