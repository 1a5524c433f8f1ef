/**
 * The events of a node, defined once for all consumers: `GET /v1/events`, `proa cluster events`, the log at level
 * debug, the dashboard and the simulator.
 *
 * | topic | file |
 * |---|---|
 * | every kind with its fields and description | `election_kinds.ts`, `log_kinds.ts`, `cluster_kinds.ts` |
 * | field types and shared phrases | `facts.ts`, `phrases.ts` |
 * | what an event is | `event.ts` |
 * | events as JSON, written and read | `event_json.ts` |
 * | the events of all nodes in causal order | `timeline.ts`, `causes.ts` |
 * | which kinds a filter names | `kind_filter.ts` |
 * | the newest events of a node, in bounded memory | `event_log.ts` |
 */
export * from "./event.ts";
export type { Fact, Facts } from "./facts.ts";
export * from "./event_json.ts";
export * from "./event_log.ts";
export * from "./timeline.ts";
export * from "./kind_filter.ts";
