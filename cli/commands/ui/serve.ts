/** Runs the gateway of `proa ui` until a signal stops it. */
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import type { Context } from "../../context.ts";
import { stdoutIsTerminal } from "../../output/output.ts";
import { StopSignals } from "../../process/stop_signals.ts";
import { ownCertificateOf } from "../doctor/examination.ts";
import { spaceQuery } from "./address.ts";
import { hasBrowser, openInBrowser } from "./browser.ts";
import { type Connection, Forwarder } from "./forwarder.ts";
import { Gateway } from "./gateway.ts";
import { createTemporaryDirectory } from "../../process/temporary_directory.ts";

export interface ServeOptions {
  readonly connection: Connection;
  readonly port: number;
  readonly print: boolean;
  readonly demoSecret: string | null;
}

export async function serveDashboard(
  { connection, port, print, demoSecret }: ServeOptions,
  context: Context,
): Promise<void> {
  const { output, runtime, env } = context;
  const query = spaceQuery(context.globals.space);
  let redirect: Redirect | null = null;
  const gateway: Gateway = await Gateway.start({
    runtime,
    port,
    forwarder: await Forwarder.connect(connection, context.deadline, ({ message, hint }) =>
      output.note(`proa: warning: ${message}; ${hint}`),
    ),
    demoSecret,
    certificate: () => ownCertificateOf(context),
    onSignIn() {
      redirect?.remove();
      // A log file must not always end with a valid ticket.
      if (stdoutIsTerminal() && output.mode === "table")
        output.result(null, () => `A browser signed in. To sign in another one: ${gateway.newSignInUrl(query)}\n`);
    },
  });
  const stopped = new StopSignals().first;
  try {
    const url = gateway.newSignInUrl(query);
    redirect = !print && hasBrowser(env) ? writeRedirect(url) : null;
    const isOpened = redirect !== null && (await openInBrowser(redirect.url, env));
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
