/** Runs commands in the test's process against a stub node. */
import { splitWords } from "../../cli/input/shell_words.ts";
import { type ForeignServer, type Reaction, readyNode, withServers } from "../client/foreign_server.ts";
import type { Finished, RunOptions } from "../helpers/run.ts";
import { proa } from "./in_process.ts";

/** Runs a line such as `kv get a` with the endpoint of the stub. */
type Run = (line: string, options?: RunOptions) => Promise<Finished>;

/** A ready node that gives every other request the same response. */
export function answering(reaction: Reaction): Promise<ForeignServer> {
  return readyNode(() => reaction);
}

export function withStub(
  server: Promise<ForeignServer>,
  use: (run: Run, stub: ForeignServer) => Promise<void>,
): Promise<void> {
  return withServers([server], (stub) =>
    use((line, options) => proa([...splitWords(line), "-e", stub.endpoint], options), stub),
  );
}
