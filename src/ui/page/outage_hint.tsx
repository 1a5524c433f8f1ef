/** Advice that is shown while no node responds. */
import type { JSX } from "preact";
import { homeUrl, isProxied } from "./api.ts";
import { CommandLine } from "./command_line.tsx";
import { isGateway } from "./gateway.ts";
import { isDemo, knownServices, disconnectedSince } from "./state.ts";
import { clock } from "./texts.ts";

export function OutageHint(): JSX.Element {
  const services = knownServices();
  const statusCommand = `proa cluster status -e ${services.length === 0 || isProxied ? homeUrl : services.join(",")}`;
  const since = clock(disconnectedSince.value ?? Date.now(), { millis: false });
  if (isGateway) {
    return (
      <>
        No node has responded since {since}. If <code>proa ui</code> has stopped, or the cluster was restored or
        recovered, run it again. Otherwise check the cluster with <CommandLine text="proa doctor" />; the page
        reconnects automatically.
      </>
    );
  }
  return (
    <>
      No node has responded since {since}. {isDemo.value ? "Start the nodes with" : "Check the cluster with"}{" "}
      <CommandLine text={isDemo.value ? "proa demo up" : statusCommand} />; the page reconnects automatically.
    </>
  );
}
