export * from "./transport.ts";
export * from "./tcp/transport.ts";
export * from "./tcp/address.ts";
export * from "./tcp/limits.ts";
export * from "./keys/cluster_key.ts";
export * from "./udp/datagram.ts";
export * from "./udp/endpoint.ts";
export * from "./udp/limits.ts";
export * from "./udp/transport.ts";
export * from "./keys/key_file.ts";

export { type HttpHandover, listenError } from "./tcp/acceptor.ts";
