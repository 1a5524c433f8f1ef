/** Node settings: the etcd API. */
import { addressOfUrl } from "../../../src/lib/member_url.ts";
import { commandHardLimits } from "../../../src/wire/limits.ts";
import { InvalidValueError, option } from "../../parser/command.ts";
import { byteSize, duration, integer, list, text, sizeBetween } from "../../parser/values.ts";
import { optionalSetting, switchOption } from "./setting.ts";
import { durationText } from "../../../src/lib/duration.ts";

export const etcdApiSettings = {
  etcdName: optionalSetting({
    key: "etcd_name",
    shape: { kind: "text" },
    sample: "infra1",
    option: option("name", text, "the name of this node in the etcd member list (default: CLUSTER-ID)"),
    toml: (value) => value,
  }),
  etcdClientUrls: optionalSetting({
    key: "etcd_client_urls",
    shape: { kind: "list" },
    sample: "https://10.0.0.1:2379",
    option: option(
      "urls",
      list(",", memberUrl),
      "the client URLs of this node in the etcd member list (default: that of --etcd-port)",
    ),
    toml: (urls) => urls.join(","),
  }),
  etcdPeerUrls: optionalSetting({
    key: "etcd_peer_urls",
    shape: { kind: "list" },
    sample: "https://10.0.0.1:2380",
    option: option(
      "urls",
      list(",", memberUrl),
      "the peer URLs of this node in the etcd member list (default: that of the peer port)",
    ),
    toml: (urls) => urls.join(","),
  }),
  etcdMaxRequestBytes: optionalSetting({
    key: "etcd_max_request_bytes",
    shape: { kind: "text" },
    sample: "1536KiB",
    option: option(
      "size",
      sizeBetween(1, commandHardLimits.valueBytesMax),
      "the size limit of an etcd request that writes, up to 7680KiB (default: 1536KiB)",
    ),
    toml: (bytes) => String(bytes),
  }),
  etcdQuota: optionalSetting({
    key: "etcd_quota",
    shape: { kind: "text" },
    sample: "2GiB",
    option: option(
      "size",
      byteSize,
      "refuse etcd puts once keys and values would exceed this size (default: no quota)",
    ),
    toml: (bytes) => String(bytes),
  }),
  etcdMaxTxnOps: optionalSetting({
    key: "etcd_max_txn_ops",
    shape: { kind: "integer" },
    sample: 128,
    option: option("n", integer(1, 32_767), "the limit on operations in an etcd transaction (default: 128)"),
    toml: (value) => value,
  }),
  etcdMaxLearners: optionalSetting({
    key: "etcd_max_learners",
    shape: { kind: "integer" },
    sample: 1,
    option: option(
      "n",
      integer(0),
      "refuse etcdctl member add --learner beyond this many learners (default: no limit)",
    ),
    toml: (value) => value,
  }),
  etcdProgressInterval: optionalSetting({
    key: "etcd_progress_interval",
    shape: { kind: "text" },
    sample: "10m",
    option: option("duration", duration, "how often idle etcd watches receive progress notifications (default: 10m)"),
    toml: (ms) => durationText(ms),
  }),
  etcdTokenTtl: optionalSetting({
    key: "etcd_token_ttl",
    shape: { kind: "text" },
    sample: "1h",
    option: option("duration", duration, "how long an etcd token stays valid after its last use (default: 1h)"),
    toml: (ms) => durationText(ms),
  }),
  noAutoCompaction: optionalSetting({
    key: "no_auto_compaction",
    shape: { kind: "switch" },
    sample: true,
    option: switchOption("keep the history until a client compacts it, as etcd does; set this on every node"),
    toml: (value) => value,
  }),
} as const;

function memberUrl(value: string): string {
  if (addressOfUrl(value) === null) throw new InvalidValueError("expected a URL such as https://10.0.0.1:2379");
  return value;
}
