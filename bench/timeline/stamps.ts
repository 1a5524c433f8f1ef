/**
 * Loaded before a node by `bench/timeline.ts`: notes when it enters and leaves the functions at which a request changes hands, and writes that to a
 * file when the node ends. The node itself knows nothing of it.
 */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Store } from "../../src/store/mod.ts";
import { WebSocketStream } from "../../src/net/http/web_socket.ts";
import { Snapshotter } from "../../src/driver/snapshotter.ts";
import { Turns } from "../../src/driver/turns.ts";
import { GroupCommitStorage } from "../../src/storage/mod.ts";
import { Acceptor } from "../../src/transport/tcp/acceptor.ts";
import { TcpTransport } from "../../src/transport/mod.ts";
import { now, type Stamp, stampsVariable } from "./stamp.ts";

const directory = process.env[stampsVariable];
const stamps: Stamp[] = [];

/** Notes each call of `type.prototype[method]`. */
function note(name: string, type: { readonly prototype: object }, method: string): void {
  const prototype = type.prototype as Record<string, (...args: readonly unknown[]) => unknown>;
  const original = prototype[method];
  if (original === undefined) throw new Error(`${type.constructor.name} has no method ${method}`);
  prototype[method] = function (this: unknown, ...args: readonly unknown[]): unknown {
    const from = now();
    const result = original.call(this, ...args);
    stamps.push([name, from, now()]);
    return result;
  };
}

note("request", WebSocketStream, "data");
note("answer", WebSocketStream, "send");
note("turn", Turns, "turn");
note("message", Acceptor, "onData");
note("send", TcpTransport, "send");
note("disk", GroupCommitStorage, "persist");
note("apply", Store, "applySlice");
note("load", GroupCommitStorage, "load");
note("restore", Snapshotter, "restore");

if (directory !== undefined)
  process.on("exit", () => {
    writeFileSync(join(directory, `${process.pid}.json`), JSON.stringify(stamps));
  });
