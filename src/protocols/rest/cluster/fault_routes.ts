/** `/v1/faults` and `/v1/demo`, which only a node that was started with `--allow-faults` has. Both need its secret. */
import type { Json } from "../../../api/types.ts";
import type { Handler, Exchange } from "../request/exchange.ts";
import { routeHandlers } from "../request/handlers.ts";
import { invalidRequest, ProaError } from "../../../lib/errors.ts";
import { jsonResponse } from "../request/responses.ts";
import { deny } from "../../../service/call.ts";

/** Controls fault injection. */
export interface FaultControl {
  /** Whether `text` is the secret that fault injection requires. */
  isSecret(text: string): boolean;
  /** Reloads the fault rules. Throws a {@link ProaError}, and changes nothing, if they cannot be read. */
  reload(): void;
  /** The active faults, as JSON. */
  list(): Json<"faults">["links"];
}

/** The output and exit status of `proa demo`. */
export interface DemoResult {
  readonly exit: number;
  readonly output: unknown;
}

/** Runs demo commands. */
export interface DemoControl {
  /** Whether `text` is the secret that demo commands require. */
  isSecret(text: string): boolean;
  /** The active faults, and the running and paused nodes, as JSON. */
  state(): Json<"demo">;
  /** Runs `proa demo` with these words. */
  run(args: readonly string[]): Promise<DemoResult>;
}

const subcommands = ["kill", "restart", "pause", "resume", "partition", "delay", "drop", "heal"];

/** Allows nodes, links, groups, durations and percentages, and only the flags that describe a link fault. */
const argumentPattern = /^(?:[\da-z][\da-z,/.%-]*|--add|--one-way|--jitter)$/;

export function faultHandlers(control: FaultControl): Record<`${"GET" | "POST"} /v1/faults`, Handler> {
  const hint = "send the contents of the file named secret in the --allow-faults directory";
  const check = (exchange: Exchange): void => checkSecret(exchange, control, "inject faults", hint);
  return routeHandlers({
    "GET /v1/faults"(exchange) {
      check(exchange);
      return { links: control.list() };
    },
    "POST /v1/faults"(exchange) {
      check(exchange);
      control.reload();
      return { links: control.list() };
    },
  });
}

export function demoHandlers(control: DemoControl): Record<`${"GET" | "POST"} /v1/demo`, Handler> {
  const check = (exchange: Exchange): void =>
    checkSecret(exchange, control, "control the demo", "proa ui opens the dashboard with it");
  return routeHandlers({
    "GET /v1/demo"(exchange) {
      check(exchange);
      return control.state();
    },
    async "POST /v1/demo"(exchange, { body }) {
      check(exchange);
      const args = body.command.split(" ");
      if (!subcommands.includes(args[0] ?? "") || !args.every((text) => argumentPattern.test(text))) {
        const hint = `send {"command":"kill 1"}; it begins with ${subcommands.join(", ")}`;
        throw invalidRequest("run the demo command", "the body is not a valid command", hint);
      }
      const { exit, output } = await control.run(args);
      return jsonResponse(exchange.context, { status: exit === 0 ? 200 : 409 }, output);
    },
  });
}

function checkSecret(exchange: Exchange, control: FaultControl | DemoControl, action: string, hint: string): void {
  if (control.isSecret(exchange.request.headers.get("x-proa-secret") ?? "")) return;
  throw deny(exchange, new ProaError("FORBIDDEN", `Cannot ${action}: X-Proa-Secret is missing or wrong`, { hint }));
}
