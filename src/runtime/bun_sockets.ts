/** The socket functions of the C library on Bun. */
import type * as Ffi from "bun:ffi";
import { libraryName, type SocketFunctions } from "./unix_datagram.ts";

/** Throws if the library is missing. */
export function openSocketFunctions(): SocketFunctions {
  const { dlopen } = process.getBuiltinModule("bun:ffi") as typeof Ffi; // bundlers for Node.js cannot resolve an import
  const { symbols } = dlopen(libraryName, {
    socket: { args: ["i32", "i32", "i32"], returns: "i32" },
    sendto: { args: ["i32", "ptr", "u64", "i32", "ptr", "u32"], returns: "i64" },
    poll: { args: ["ptr", "u64", "i32"], returns: "i32" },
    fcntl: { args: ["i32", "i32", "i32"], returns: "i32" },
    close: { args: ["i32"], returns: "i32" },
  });
  return {
    socket: symbols.socket,
    sendto: (...args) => Number(symbols.sendto(...args)),
    poll: symbols.poll,
    fcntl: symbols.fcntl,
    close: symbols.close,
  };
}
