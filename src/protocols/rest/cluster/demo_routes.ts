/**
 * `/v1/demo`: kills and starts the nodes of a demo and injects faults, like `proa demo`. Only demo nodes have this
 * route.
 */
import { z } from "zod";
import { invalidRequest, ProaError } from "../../../lib/errors.ts";
import { deny } from "../../../service/call.ts";
import { jsonOfBody } from "../../../service/request_bodies.ts";
import { type Exchange, forRoot, type Handler, type Route } from "../request/exchange.ts";
import { jsonResponse } from "../request/responses.ts";
import { parseQuery } from "../request/target.ts";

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
  state(): object;
  /** Runs `proa demo` with these words. */
  run(args: readonly string[]): Promise<DemoResult>;
}

export const demoPath = "/v1/demo";

/** The request body: the arguments after `proa demo`. */
export const demoBody = z.strictObject({ command: z.string().max(200) });

const subcommands = ["kill", "restart", "pause", "resume", "cut", "partition", "delay", "drop", "heal"];
/** Allows nodes, links, groups, durations and percentages, and only the flags that describe a link fault. */
const argumentPattern = /^(?:[\da-z][\da-z,/.%-]*|--one-way|--jitter)$/;

export function demoRoute(control: DemoControl): Route {
  const getDemo: Handler = (exchange) => {
    check(exchange, control);
    return jsonResponse(exchange.context, { status: 200 }, control.state());
  };
  const postDemo: Handler = async (exchange) => {
    check(exchange, control);
    const { context, request, deadline } = exchange;
    const action = "run the demo command";
    const bodyRequest = { action, what: "the body", bytesMax: context.limits.jsonBytesMax, deadline };
    const bytes = await context.bodies.receive(request, bodyRequest);
    const parsed = demoBody.safeParse(jsonOfBody(bytes, { action, what: "the body" }));
    const args = parsed.success ? parsed.data.command.split(" ") : [];
    if (!subcommands.includes(args[0] ?? "") || !args.every((text) => argumentPattern.test(text))) {
      throw invalidRequest(
        action,
        "the body is not a valid command",
        `send {"command":"kill 1"}; it begins with ${subcommands.join(", ")}`,
      );
    }
    const { exit, output } = await control.run(args);
    return jsonResponse(context, { status: exit === 0 ? 200 : 409 }, output);
  };
  return {
    path: demoPath,
    matches: (path) => path === demoPath,
    methods: { GET: forRoot(getDemo), POST: forRoot(postDemo) },
  };
}

function check(exchange: Exchange, control: DemoControl): void {
  const { request, target } = exchange;
  parseQuery(target.query, []);
  if (control.isSecret(request.headers.get("x-proa-secret") ?? "")) return;
  throw deny(
    exchange,
    new ProaError("FORBIDDEN", "Cannot control the demo: X-Proa-Secret is missing or wrong", {
      hint: "proa ui opens the dashboard with it",
    }),
  );
}
