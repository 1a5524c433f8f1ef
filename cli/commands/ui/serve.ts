/** Runs the gateway of `proa ui` until a signal stops it. */
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Context } from "../../context.ts";
import { restrictOutput } from "../../output/private_output.ts";
import { stdoutIsTerminal } from "../../output/output.ts";
import { firstStopSignal } from "../../process/stop_signals.ts";
import { ownCertificateOf } from "../doctor/examination.ts";
import { spaceQuery } from "./address.ts";
import { hasBrowser, openInBrowser } from "./browser.ts";
import { type Connection, Forwarder } from "./forwarder.ts";
import { Gateway } from "./gateway.ts";
import { createTemporaryDirectory } from "../../process/temporary_directory.ts";
import { readContexts, type SavedContext } from "../../../src/client/contexts.ts";
import { authorizationOf } from "../../../src/client/credentials.ts";
import { type ProaError, unlessFailed } from "../../../src/lib/errors.ts";
import { listsEndpoint } from "../../../src/api/endpoints.ts";
import { followedEndpoints } from "../../client/endpoints.ts";
import { ClientFiles } from "../../../src/net/tls/client_files.ts";
import type { Flag } from "../../../src/lib/messages/connected_command.ts";

export interface ServeOptions {
  readonly connection: Connection;
  readonly port: number;
  readonly print: boolean;
  readonly demoSecret: string | null;
  readonly flags: readonly Flag[];
}

export async function serveDashboard(
  { connection, port, print, demoSecret, flags }: ServeOptions,
  context: Context,
): Promise<void> {
  const { output, runtime, env } = context;
  const query = spaceQuery(context.globals.space);
  const current = followContext(connection, context);
  let redirect: Redirect | null = null;
  const gateway: Gateway = await Gateway.start({
    runtime,
    port,
    forwarder: await Forwarder.connect(current, context.deadline, (problem) =>
      output.note(problemText(problem, context)),
    ),
    demoSecret,
    flags,
    certificate: () => ownCertificateOf(current(), context),
    onSignIn() {
      redirect?.remove();
      // A log file must not always end with a valid ticket.
      if (stdoutIsTerminal() && output.mode === "table")
        output.result(null, () => `A browser signed in. To sign in another one: ${gateway.newSignInUrl(query)}\n`);
    },
  });
  const stopped = firstStopSignal();
  try {
    const url = gateway.newSignInUrl(query);
    redirect = !print && hasBrowser(env) ? writeRedirect(url) : null;
    const isOpened = redirect !== null && (await openInBrowser(redirect.url, env));
    restrictOutput(); // the URL signs a browser in
    output.result({ url, opened: isOpened }, () => `${url}\n`);
    output.note(
      `${isOpened ? "if no browser opens, open" : "open"} this link; it works once. Ctrl-C stops the dashboard`,
    );
    await stopped;
  } finally {
    redirect?.remove();
    await gateway.stop();
  }
}

function problemText(problem: ProaError | null, { globals: { context } }: Context): string {
  if (problem === null) return "the cluster accepts the dashboard's requests again";
  const hint = problem.hint === undefined ? "" : `; ${problem.hint}`;
  const renewal =
    context === undefined ? "" : `\nthe dashboard follows the context ${context}, if that is imported again`;
  return `proa: warning: ${problem.message}${hint}${renewal}`;
}

/**
 * Returns `first` with the endpoints, the certificates and the password or token that its context has now. Flags and variables keep
 * their precedence. The credentials of a context that has moved to another cluster are not used.
 */
function followContext(first: Connection, { globals, env, authentication }: Context): () => Connection {
  const { context: name, tls } = globals;
  const read = (): SavedContext | undefined => {
    // The file cannot be read while it is being edited.
    return name === undefined ? undefined : unlessFailed(() => readContexts(env))?.contexts.get(name);
  };
  const initial = read();
  if (initial === undefined) return () => first;
  const hasSavedFiles =
    first.security === authentication.security &&
    tls?.ca === (initial.ca ?? null) &&
    tls.cert === (initial.cert ?? null);
  const hasSavedUser = first.authorization === authorizationIn(initial);
  let used = JSON.stringify(initial);
  let current = first;
  return () => {
    const saved = read();
    const followed = first.security === authentication.security ? followedEndpoints({ globals }) : null;
    if (followed !== null) current = { ...current, endpoints: followed };
    const isKnown = (endpoint: string): boolean => listsEndpoint([...initial.endpoints, ...(followed ?? [])], endpoint);
    if (JSON.stringify(saved) === used || saved?.endpoints.some(isKnown) !== true) return current;
    const { ca = null, cert = null, key = null } = saved;
    used = JSON.stringify(saved);
    current = {
      ...first,
      endpoints: current.endpoints,
      ...(hasSavedFiles && { security: new ClientFiles({ ca, cert, key }) }),
      ...(hasSavedUser && { authorization: authorizationIn(saved) }),
    };
    return current;
  };
}

function authorizationIn({ user, password, token }: SavedContext): string | null {
  if (user !== undefined && password !== undefined) return authorizationOf({ user, password });
  return token === undefined ? null : authorizationOf({ token });
}

interface Redirect {
  readonly url: string;
  remove(): void;
}

/** A private file that leads the browser to `url`. Other users could read the ticket in the browser's arguments. */
function writeRedirect(url: string): Redirect {
  const directory = createTemporaryDirectory("proa-ui-");
  const file = join(directory, "dashboard.html");
  writeFileSync(file, `<!doctype html><meta http-equiv="refresh" content="0;url=${url}">\n`, { mode: 0o600 });
  return { url: pathToFileURL(file).href, remove: () => rmSync(directory, { recursive: true, force: true }) };
}
