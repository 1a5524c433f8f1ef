/** Advice that is shown while no node responds. */
import type { JSX } from "preact";
import { homeUrl, isProxied } from "./api.ts";
import { CommandLine } from "./command_line.tsx";
import { demoAccess, knownServices, disconnectedSince } from "./state.ts";
import { clock } from "./texts.ts";

export function OutageHint(): JSX.Element {
  const services = knownServices();
  const isDemo = demoAccess.value === "open" || demoAccess.value === "locked";
  const statusCommand = `proa cluster status -e ${services.length === 0 || isProxied ? homeUrl : services.join(",")}`;
  return (
    <>
      No node has responded since {clock(disconnectedSince.value ?? Date.now(), { millis: false })}.{" "}
      {isDemo ? "Start the nodes with" : "Check the cluster with"}{" "}
      <CommandLine text={isDemo ? "proa demo up" : statusCommand} />; the page reconnects automatically.
    </>
  );
}
