/** Listens on a Unix socket instead of a TCP port. */
import { lstatSync, rmSync } from "node:fs";
import type { Listen } from "../net/http/stream.ts";
import { listenNode } from "../runtime/node_tcp.ts";
import { ProaError } from "../lib/errors.ts";
import { errorCode } from "../lib/system_errors.ts";

/** As in etcd, a socket that a killed process has left is replaced. `listen` must be a listener on `node:net`. */
export function listenAtPath(path: string, listen: Listen = listenNode): Listen {
  const fail = (cause: unknown): never => {
    throw new ProaError("LOCAL_RESOURCE", `Cannot listen on the socket ${path}: ${errorCode(cause) ?? String(cause)}`, {
      hint: "use a path of at most 100 bytes in a directory that this user may write",
      cause,
    });
  };
  return (address, accept) => {
    try {
      if (lstatSync(path, { throwIfNoEntry: false })?.isSocket() === true) rmSync(path);
    } catch (error) {
      fail(error);
    }
    const listener = listen({ ...address, path }, accept);
    return { port: 0, bound: Promise.resolve(listener.bound).catch(fail), close: () => listener.close() };
  };
}
