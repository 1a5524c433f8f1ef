/** The status of a node as it leaves the service port: each field under a name in snake_case. */
import type { NodeStatus } from "../../../node/mod.ts";

/** The counters of the transport stand there twice: `messages_sent`, and `messagesSent` for programs that know that name. */
export function statusJson(status: NodeStatus): Readonly<Record<string, unknown>> {
  const twins = Object.entries(status.transport).map(([name, value]) => [snakeCase(name), value] as const);
  return { ...status, transport: { ...status.transport, ...Object.fromEntries(twins) } };
}

/** `messages_sent` for `messagesSent`. */
export function snakeCase(name: string): string {
  return name.replaceAll(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}
