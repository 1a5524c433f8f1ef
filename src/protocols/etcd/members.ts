/** The members of the cluster as etcd names them. Each node knows only its own port for this API, so the others are asked. */
import { isRecord } from "../../lib/json.ts";
import type { Server } from "../../raft/mod.ts";
import type { ServiceContext } from "../../service/context.ts";
import type { Member } from "./proto/cluster_messages.ts";

/** How long what a member has said is taken for true. Milliseconds. */
const knownMs = 10_000;
/** How long a member may take to answer before the list goes out without it. Milliseconds. */
const patienceMs = 1000;

/** What a member has said of itself. */
interface Said {
  /** Where it speaks this API; null: nowhere. */
  readonly address: string | null;
  readonly at: number;
}

export class Members {
  private readonly known = new Map<number, Said>();

  constructor(
    private readonly service: ServiceContext,
    private readonly own: { readonly address: string; readonly scheme: "http" | "https" },
  ) {}

  async list(): Promise<readonly Member[]> {
    const { node, clock } = this.service;
    const { members, cluster } = node.status(0);
    const isMember = new Set([...members.voters, ...members.outgoing, ...members.learners]);
    const servers = node.servers.filter(({ id }) => isMember.has(id));
    return Promise.all(
      servers.map(async (server): Promise<Member> => {
        const now = clock.now();
        const said = server.id === node.id ? { address: this.own.address, at: now } : await this.ask(server, now);
        const address = said?.address ?? null;
        const isLearner = members.learners.includes(server.id);
        return {
          ID: server.id,
          name: said === null && isLearner ? "" : `${cluster}-${server.id}`, // without a name it has not been started yet
          peerURLs: [`http://${server.replicate}`],
          clientURLs: address === null ? [] : [`${this.own.scheme}://${address}`],
          isLearner,
        };
      }),
    );
  }

  /** What a member that does not answer has said last still stands; null: nothing. */
  private async ask(server: Server, now: number): Promise<Said | null> {
    const known = this.known.get(server.id);
    if (known !== undefined && now < known.at + knownMs) return known;
    const status = await this.service.router.http.get(server, "/api/status", patienceMs);
    if (!isRecord(status)) return known ?? null;
    const said = { address: typeof status["etcd"] === "string" ? status["etcd"] : null, at: now };
    this.known.set(server.id, said);
    return said;
  }
}
