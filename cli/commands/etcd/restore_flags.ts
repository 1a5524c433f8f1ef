/** Translates the flags of `etcdutl snapshot restore` into those of `proa backup restore`. */
import type { NodeSettingValues } from "../../../src/server/node_settings.ts";
import type { Environment } from "../../context.ts";
import { kebabCase } from "../../parser/command.ts";
import { EtcdFlags, etcdUsageError } from "./flags.ts";
import { dataDirectoryOf, initialClusterOf } from "./initial_cluster.ts";

const etcdutlFlagNames = [
  "name",
  "dataDir",
  "initialCluster",
  "initialClusterToken",
  "initialAdvertisePeerUrls",
] as const;

type RestoreTarget = Partial<Pick<NodeSettingValues, "id" | "servers" | "data">> & { readonly salt: string };

/** `isEtcdMember` in the result is true if `options` contain any of etcdutl's flags. */
export function withEtcdutlFlags<
  T extends RestoreTarget & Record<(typeof etcdutlFlagNames)[number], string | undefined>,
>(options: T, env: Environment): T & { readonly isEtcdMember: boolean } {
  const given = etcdutlFlagNames.flatMap((name) => {
    const text = options[name];
    return text === undefined ? [] : [{ name: kebabCase(name), text, source: `--${kebabCase(name)}` }];
  });
  const [first] = given;
  if (first === undefined) return { ...options, isEtcdMember: false };
  if ((options.id ?? options.servers ?? options.data) !== undefined || options.salt !== "") {
    throw etcdUsageError(
      `${first.source} cannot be combined with --id, --servers, --data or --salt`,
      "use either those flags or --name, --initial-cluster, --data-dir and --initial-cluster-token",
    );
  }
  const flags = new EtcdFlags(given);
  const { self, servers, token } = initialClusterOf(flags, env);
  return { ...options, id: self.id, servers, salt: token, data: dataDirectoryOf(flags), isEtcdMember: true };
}
