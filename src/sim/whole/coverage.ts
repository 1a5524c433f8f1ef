/**
 * The routes, parameters, etcd and library methods, log commands and marks that a run has reached.
 *
 * A successful run lists those that no seed has reached, and `--json` has them as `unreached`. A diagnostic route is
 * checked only against its permission and its response schema.
 */
import type { RouteDefinition } from "../../api/route_definition.ts";
import { apiRoutes } from "../../api/routes.ts";
import { spaceInPath } from "../../api/space_path.ts";
import { markNames } from "../../lib/simulation.ts";
import { routeOf, routesWith } from "../../protocols/rest/routes.ts";
import { commandKinds } from "../../wire/mod.ts";
import { libraryNames } from "./library_methods.ts";

/** What no run can reach, by the reason. Tests on real processes cover it. */
const unsimulated: Readonly<Record<string, RegExp>> = {
  "controls a demo on real processes": /^\w+ \/v1\/(faults|demo)/,
  "chooses a client port that the simulated machine does not have": /^etcd Cluster\/MemberAdd/,
  "loads a module, which takes real time": /^GET \/v1\/openapi/,
  "always fails": /^etcd Maintenance\/Downgrade/,
};

const routes = routesWith();

export class Coverage {
  private readonly reached = new Set<string>();

  add(kind: "etcd" | "library" | "log command" | "mark", name: string): void {
    this.reached.add(`${kind} ${name}`);
  }

  /** Called for each request that has succeeded. */
  addRequest(method: string, target: string): void {
    const [path = "", query = ""] = target.split("?");
    const route = routeOf(routes, spaceInPath(path)?.path ?? path, null)?.methods[method]?.name ?? "";
    this.reached.add(route);
    for (const parameter of query.split("&")) this.reached.add(`${route}?${parameter.split("=")[0]}`);
  }

  unreached(etcdMethods: Iterable<string>): readonly string[] {
    const all = [
      ...Object.entries<RouteDefinition>(apiRoutes).flatMap(([route, { query = {} }]) => [
        route,
        ...Object.keys(query).map((name) => `${route}?${name}`),
      ]),
      ...Array.from(etcdMethods, (name) => `etcd ${name}`),
      ...libraryNames.map((name) => `library ${name}`),
      // These are only parts of a transaction.
      ...commandKinds.flatMap((kind) => (["query", "types", "deployment"].includes(kind) ? [] : `log command ${kind}`)),
      ...markNames.map((name) => `mark ${name}`),
    ];
    return all
      .filter((name) => !this.reached.has(name))
      .map((name) => {
        const reason = unsimulatedReason(name);
        return reason === undefined ? name : `${name} (not simulated: it ${reason})`;
      });
  }
}

/** `Service/Method`, without the package. */
export function etcdMethodName(path: string): string {
  return path.slice(path.lastIndexOf(".") + 1);
}

export function unsimulatedReason(name: string): string | undefined {
  return Object.keys(unsimulated).find((reason) => unsimulated[reason]?.test(name));
}
