/** Applies the security guards of a start to a configuration file, where the file and its data directory decide them. */
import { listenAt } from "../../../src/api/listen_address.ts";
import { ProaError, unlessFailed } from "../../../src/lib/errors.ts";
import { managedMember } from "../../../src/server/managed/pki_directory.ts";
import { inheritedSettings, tlsOf } from "../../../src/server/recorded_security.ts";
import { settingsAs } from "../../../src/server/setting_options.ts";
import { rejectIneffectiveSettings, unprotectedPortError } from "../../../src/server/unprotected_ports.ts";
import { readIdentity } from "../../../src/storage/mod.ts";
import type { ConfigFile } from "../../config/config_file.ts";
import { combineStarts, lastStartOf } from "../../config/remembered.ts";
import { givenValues } from "../../config/resolve.ts";
import { startDirectoryOf } from "../../config/start_settings.ts";
import type { Environment } from "../../context.ts";

/** Why a start with only this file would be refused; null if it would not, or if that depends on flags or unreadable data. */
export async function startRefusalOf(file: ConfigFile, env: Environment): Promise<ProaError | null> {
  const given = { typed: {}, env: {}, file };
  const own = givenValues(given);
  const data = own.data ?? startDirectoryOf({ ...given, env });
  const directory = unlessFailed(() => ({
    isNew: data === null || readIdentity(data) === null,
    isManaged: data !== null && managedMember(data) !== null,
    last: data === null ? null : lastStartOf(data, given),
    inherited: data === null ? {} : inheritedSettings(data, own),
  }));
  if (directory === null || (directory.isNew && own.existing === true)) return null;
  const { sources } = await combineStarts(given, data ?? "", directory.last);
  const values = { ...directory.inherited, ...givenValues(sources) };
  // The hosts share such a file, and each adds its own flags.
  const isShared = values.id === undefined && values.servers !== undefined;
  if (isShared || (values.cert === undefined && (values.ca ?? values.key) !== undefined)) return null;

  const { id = 1, init, join, tokenFile, advertise, servers = [], transport = "tcp", clusterKeyFile = null } = values;
  const enrolls = init === true || tokenFile !== undefined || (join !== undefined && values.id === undefined);
  const hasOwnCa = enrolls || directory.isManaged;
  const options = settingsAs("option", values);
  const settings = { ...options, id, transport, tls: tlsOf(options), clusterKey: clusterKeyFile };
  try {
    rejectIneffectiveSettings(settingsAs("option", own), settings, () => hasOwnCa);
  } catch (error) {
    if (error instanceof ProaError) return error;
    throw error;
  }
  if (hasOwnCa) return null;
  const loopback = { host: "127.0.0.1", port: 0 }; // an address that the file does not give is no reason to refuse
  const self = advertise ?? servers.find((server) => server.id === id);
  const bound = {
    replicate: listenAt(self?.replicate ?? loopback, values.listen),
    service: listenAt(self?.service ?? loopback, values.listenClient),
  };
  return unprotectedPortError(settings, bound, { hasUsers: true });
}
