/** The interface to the JavaScript runtime. Covers only what Bun, Deno and Node.js do differently. */
import type { Listen } from "../net/http/stream.ts";
import type { HttpServer, ServeOptions } from "../net/http/types.ts";
import type { Launcher } from "./launcher.ts";
import type { SocketFunctions } from "./unix_datagram.ts";

/** Whether a node is tuned for speed under load or for minimal memory use. */
export type MemoryMode = "normal" | "small";

export interface Runtime {
  readonly name: "bun" | "deno" | "node";
  readonly version: string;
  /**
   * The command that runs this program again, without arguments: the compiled binary, or a runtime and its entry file.
   */
  readonly self: readonly string[];
  /**
   * Tunes this process for long-running service. May re-execute the program once in the same process, so call it before
   * opening or writing anything.
   */
  prepareToServe(memory?: MemoryMode, mayReexecute?: boolean): void;
  /** Only if the runtime caches addresses: makes it notice a changed one within a second. Call it before any lookup. */
  shortenDnsCache?(): void;
  /** Frees unreachable memory now, if the runtime would not do so before much more is allocated. */
  collectGarbage(): void;
  /** Discards the compiled code after the current turn. Absent if the runtime cannot. */
  discardCode?(): void;
  /** Environment variables for a node that this process starts, so that the node need not re-execute itself. */
  readonly nodeEnvironment: Readonly<Record<string, string>>;
  /** Opens (and creates) a SQLite database. Throws {@link SqliteError}. */
  openSqlite(path: string): SqliteDatabase;
  /** Listens for HTTP and WebSocket. Throws a `ProaError` with PORT_BUSY when the port is taken. */
  serve(options: ServeOptions): HttpServer;
  /** Listens for plain TCP connections, and throws the runtime's own errors. `listenWithTls` is the TLS equivalent. */
  listen: Listen;
  /** Opens a UDP port. Rejects with a `ProaError` with PORT_BUSY when the port is taken. */
  openUdp(options: UdpOptions): Promise<UdpSocket>;
  /** Loads the C functions with which `unix_datagram.ts` sends datagrams. Rejects if the library is unavailable. */
  openSocketFunctions(): Promise<SocketFunctions>;
  /** The first call records what this process has inherited, so make it before opening a file or handling a signal. */
  launcher(): Promise<Launcher>;
}

export interface UdpOptions {
  /** A local address or host name. */
  readonly hostname: string;
  /** 0 lets the system choose; see {@link UdpSocket.port}. */
  readonly port: number;
  /**
   * Called for every datagram, from any sender. The callee owns the bytes. An exception is reported as uncaught, not as
   * a socket error.
   */
  readonly receive: (datagram: Uint8Array) => void;
  /** Called for each packet that the system rejects as too large, during {@link UdpSocket.send} or later. */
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
  /** Whether this is an IPv6 socket. IPv4 addresses must then be written as `::ffff:10.0.0.1`. */
  readonly isIpv6: boolean;
  /** Packets that the system does not accept are dropped without blocking the others. Never throws. */
  send(packets: readonly UdpPacket[]): void;
  close(): void;
}

/** A value stored in SQLite. Blobs are `Uint8Array`s, owned by the caller. */
export type SqliteValue = string | number | Uint8Array | null;
/** A statement parameter. May also be a bigint, which rows never return. */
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
