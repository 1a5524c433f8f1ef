/** The socket functions of the C library on Deno, which needs `--allow-ffi` for them. */
import { libraryName, type SocketFunctions } from "./unix_datagram.ts";

type Native = (...args: readonly (number | Uint8Array | null)[]) => number | bigint;

declare const Deno: {
  dlopen(
    library: string,
    symbols: Readonly<Record<string, { readonly parameters: readonly string[]; readonly result: string }>>,
  ): { readonly symbols: Readonly<Record<keyof SocketFunctions, Native>> };
};

/** Throws if the library is missing or access is denied. */
export function openSocketFunctions(): SocketFunctions {
  const { symbols } = Deno.dlopen(libraryName, {
    socket: { parameters: ["i32", "i32", "i32"], result: "i32" },
    sendto: { parameters: ["i32", "buffer", "usize", "i32", "buffer", "u32"], result: "isize" },
    poll: { parameters: ["buffer", "usize", "i32"], result: "i32" },
    fcntl: { parameters: ["i32", "i32", "i32"], result: "i32" },
    close: { parameters: ["i32"], result: "i32" },
  });
  return {
    socket: (...args) => Number(symbols.socket(...args)),
    sendto: (...args) => Number(symbols.sendto(...args)),
    poll: (...args) => Number(symbols.poll(...args)),
    fcntl: (...args) => Number(symbols.fcntl(...args)),
    close: (descriptor) => Number(symbols.close(descriptor)),
  };
}
