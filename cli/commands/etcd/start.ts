/** Translates the configuration of an etcd member into node settings, and starts the node. */
import { resolve } from "node:path";
import { ProaError } from "../../../src/lib/errors.ts";
import { isLoopbackName } from "../../../src/lib/hosts.ts";
import { formatHostPort } from "../../../src/api/server_list.ts";
import type { Node } from "../../../src/store/groups/mod.ts";
import { parseAddress } from "../../../src/server/addresses.ts";
import { hasIdentity } from "../../../src/storage/mod.ts";
import type { NodeSettingValues } from "../../config/node_settings.ts";
import { sourcedSettings } from "../../config/resolve.ts";
import type { Context, Environment } from "../../context.ts";
import { out } from "../../output/output.ts";
import { productVersion } from "../../version.ts";
import type { StartVariant } from "../node/run.ts";
import { startNodeWith } from "../node/start.ts";
import { lockOutEtcd, rejectEtcdData } from "./data_directory.ts";
import { type EtcdFlags, etcdUsageError } from "./flags.ts";
import { dataDirectoryOf, nameOf } from "./initial_cluster.ts";
import { bootstrapSettingsOf } from "./membership.ts";
import { protectionsOf, rejectWeakerRestart, type SecuredPorts } from "./protections.ts";
import { clientTlsOf, peerTlsOf, rejectUnenforceable, selfSignerOf } from "./security.ts";
import { readFlags } from "./sources.ts";
import { logWriterOf, retentionOf, tuningOf } from "./tuning.ts";
import { defaultClientUrl, listenersOf, type MemberUrl, memberUrl, peerListenerOf } from "./urls.ts";

interface Ports extends SecuredPorts {
  readonly peer: MemberUrl;
}

export async function startAsEtcd(argv: readonly string[], context: Context): Promise<void> {
  const flags = await readFlags(argv, context.env);
  if (flags.isOn("version")) {
    const { etcdVersion } = await import("../../../src/protocols/etcd/mod.ts");
    out(`etcd Version: ${etcdVersion}\nproa Version: ${productVersion}\n`);
    return;
  }
  const data = dataDirectoryOf(flags);
  rejectEtcdData(data);
  rejectUnsupported(flags);
  const ports = await portsOf(flags, context.env);
  if (!isInsecure(context.env)) rejectWeakerRestart(data, flags, ports);
  const settings = { ...tuningOf(flags), ...networkOf(flags, ports), data };
  const { clusterId, ...entry } = hasIdentity(data) ? {} : await bootstrapSettingsOf(flags, ports.peerTls, context.env);
  const variant = variantOf(flags, ports, clusterId);
  const unset = { config: undefined, allowFaults: undefined, token: undefined, tokenFile: undefined };
  try {
    await startNodeWith({ ...settings, ...entry, ...unset, newCa: false, exitWithParent: false, variant }, context);
  } catch (error) {
    throw withEtcdHint(error);
  }
}

/** Replaces hints that name `proa node start` or its flags. */
function withEtcdHint(error: unknown): unknown {
  if (!(error instanceof ProaError)) return error;
  const hint = hintFor(error);
  return hint === null ? error : new ProaError(error.code, error.message, { hint, cause: error });
}

function hintFor({ code, hint }: ProaError): string | null {
  if (code === "PORT_BUSY")
    return "a member needs its listen URLs and a service port, by default the peer port + 1000; see PROA_SERVERS in docs/guides/migrating_from_etcd.md";
  const replaced = /proa cluster remove (\d+)/.exec(hint ?? "")?.[1];
  if (code === "DATA_FOREIGN" && replaced !== undefined) {
    return (
      "start the member on its original directory; if that is lost, run etcdctl member remove " +
      `${Number(replaced).toString(16)}, then etcdctl member add, and start it on an empty directory`
    );
  }
  if (hint?.includes("--cluster-key-file") !== true) return null;
  return "use https peer URLs, set PROA_CLUSTER_KEY_FILE on every member, or accept the risk with PROA_INSECURE=true";
}

function rejectUnsupported(flags: EtcdFlags): void {
  if (flags.isOn("force-new-cluster")) {
    const hint = `run proa node recover --data ${resolve(dataDirectoryOf(flags))} once, then start without the flag`;
    throw etcdUsageError("--force-new-cluster is not supported", hint);
  }
  if ((flags.text("proxy") ?? "off") !== "off")
    throw etcdUsageError("--proxy is not supported, because there is no v2 API");
  if ((flags.text("auth-token") ?? "simple") !== "simple")
    throw etcdUsageError(
      "--auth-token supports only simple",
      "remove the flag: tokens are signed and valid on every member",
    );
}

/** The service port gives access to the data, so it must not admit clients that the client listeners exclude. */
async function portsOf(flags: EtcdFlags, env: Environment): Promise<Ports> {
  const [listeners, peer] = [listenersOf(flags), peerListenerOf(flags)];
  const clientTls = listeners.some(({ https }) => https) ? await clientTlsOf(flags) : null;
  if (clientTls === null) rejectUnenforceable(flags, "client");
  if (peer.isSecure) return { listeners, peer, clientTls, peerTls: await peerTlsOf(flags) };
  if (clientTls?.clientCertificates === "required") {
    flags.notes.push("the peer URL is http, so --cert-file and --trusted-ca-file secure the peer and service ports");
    return { listeners, peer, clientTls, peerTls: clientTls };
  }
  // Packaged configurations often set peer flags for a single member that keeps the default peer URL.
  if (!isLoopbackName(peer.host)) {
    rejectUnenforceable(flags, "peer");
    const isLocalOnly = listeners.every(({ host, serves }) => serves === "metrics" || isLoopbackName(host));
    if (isLocalOnly && !isInsecure(env)) {
      throw etcdUsageError(
        `Clients are limited to loopback, but the service port would accept any client on ${peer.host}`,
        "use https peer URLs, or accept this with PROA_INSECURE=true",
      );
    }
  }
  return { listeners, peer, clientTls, peerTls: null };
}

function isInsecure(env: Environment): boolean {
  return sourcedSettings({ typed: {}, env, file: null }).get("insecure")?.value === true;
}

function networkOf(flags: EtcdFlags, { peer, listeners, peerTls }: Ports): Partial<NodeSettingValues> {
  const advertised = flags.list("advertise-client-urls", memberUrl);
  const clientUrls = advertised.length > 0 ? advertised : flags.list("listen-client-urls", memberUrl);
  return {
    etcdName: nameOf(flags),
    etcdPort: listeners[0]?.port,
    etcdClientUrls: (clientUrls.length > 0 ? clientUrls : [defaultClientUrl]).map(({ text }) => text),
    etcdPeerUrls: flags.list("initial-advertise-peer-urls", memberUrl).map(({ text }) => text),
    listen: { host: peer.host, port: peer.port },
    listenService: { host: peer.host, port: null },
    transport: "tcp",
    cert: peerTls?.cert ?? undefined,
    key: peerTls?.key ?? undefined,
    ca: peerTls?.ca ?? undefined,
  };
}

function variantOf(flags: EtcdFlags, { listeners, clientTls, peerTls }: Ports, clusterId?: string): StartVariant {
  const retention = retentionOf(flags);
  const hosts = ["host-whitelist", "cors"].flatMap((name) => flags.list(name, String)).filter((host) => host !== "*");
  if (hosts.length > 0) hosts.push(...flags.list("advertise-client-urls", memberUrl).map(formatHostPort));
  const hasGateway = flags.isOn("enable-grpc-gateway", true);
  const selfSign = clientTls === null ? null : selfSignerOf(flags);
  if (selfSign !== null && peerTls === clientTls)
    throw etcdUsageError("--auto-tls with --trusted-ca-file requires https peer URLs");
  return {
    writeLog: logWriterOf(flags),
    stopStatus: 0, // etcd's systemd units treat 143 as a failure.
    protections: protectionsOf(flags, { listeners, clientTls, peerTls }),
    explain: withEtcdHint,
    reword: (line) => line.replaceAll("--cluster-key-file", "PROA_CLUSTER_KEY_FILE"),
    adapt(settings, logger) {
      for (const note of flags.notes) logger.log("warn", note);
      if (flags.unused.length > 0)
        logger.log("info", "etcd settings without effect", { settings: flags.unused.join() });
      return {
        ...settings,
        ...(clusterId !== undefined && { clusterId }),
        tls: peerTls,
        allowedHosts: [...(settings.allowedHosts ?? []), ...hosts],
        etcdListeners: { addresses: listeners, tls: clientTls },
        etcd: { ...settings.etcd, hasGateway, hasPublicMetrics: true },
        retention,
      };
    },
    async beforeListening(node) {
      lockOutEtcd(dataDirectoryOf(flags));
      stopWhenRemoved(node);
      followAdvertisedUrl(node, flags.list("initial-advertise-peer-urls", memberUrl));
      await selfSign?.();
    },
  };
}

/** As etcd does. While a removed member accepts connections, clients keep sending it writes that fail. */
function stopWhenRemoved(node: Node): void {
  const check = (): void => {
    if (!node.view(0).removed) return;
    stopListening();
    process.kill(process.pid, "SIGTERM");
  };
  const stopListening = node.onChange(check);
  check();
}

/** After `member update`, the other members switch to the new address once this node reports it as its own. */
function followAdvertisedUrl(node: Node, urls: readonly MemberUrl[]): void {
  const [url] = urls;
  const self = node.servers.find(({ id }) => id === node.id);
  if (url === undefined || self === undefined || urls.map(formatHostPort).includes(self.replicate)) return;
  const service = formatHostPort({ host: url.host, port: parseAddress(self).service.port });
  node.relocate({ id: node.id, replicate: formatHostPort(url), service });
}
