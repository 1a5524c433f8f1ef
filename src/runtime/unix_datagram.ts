/**
 * Sends single datagrams to a Unix socket. No runtime supports this, so Bun and Deno call the C library. Linux only.
 */

/** The C library's functions, with their native arguments. A negative result is a failure. */
export interface SocketFunctions {
  socket(domain: number, type: number, protocol: number): number;
  sendto(
    descriptor: number,
    bytes: Uint8Array,
    length: number,
    flags: number,
    address: Uint8Array | null,
    addressLength: number,
  ): number;
  poll(requests: Uint8Array, count: number, timeoutMs: number): number;
  fcntl(descriptor: number, command: number, argument: number): number;
  close(descriptor: number): number;
}

/** The library that both runtimes load. */
export const libraryName = "libc.so.6";

const unixDomain = 1;
const datagram = 2;
const closeOnExec = 0o2000000;
/** MSG_DONTWAIT | MSG_NOSIGNAL: do not block on a slow reader, and raise no signal if there is no reader. */
export const sendFlags = 0x40 | 0x4000;
/** The longest path, including the terminating zero. Bytes. */
const pathBytesMax = 108;

/** Returns whether the kernel accepted the datagram. `path` starts with `@` for a name in the abstract namespace. */
export function sendDatagram(system: SocketFunctions, path: string, text: string): boolean {
  const address = addressOf(path);
  if (address === null) return false;
  const descriptor = system.socket(unixDomain, datagram | closeOnExec, 0);
  if (descriptor < 0) return false;
  const bytes = new TextEncoder().encode(text);
  const sent = system.sendto(descriptor, bytes, bytes.length, sendFlags, address, address.length);
  system.close(descriptor);
  return sent === bytes.length;
}

/** `struct sockaddr_un`: the domain in the byte order of the machine, then the path. */
function addressOf(path: string): Uint8Array | null {
  const name = new TextEncoder().encode(path);
  if (name.length < 2 || name.length >= pathBytesMax) return null;
  const isAbstract = path.startsWith("@");
  if (!isAbstract && !path.startsWith("/")) return null;
  const address = new Uint8Array(2 + name.length + (isAbstract ? 0 : 1));
  new Uint16Array(address.buffer, 0, 1)[0] = unixDomain;
  address.set(name, 2);
  if (isAbstract) address[2] = 0;
  return address;
}
