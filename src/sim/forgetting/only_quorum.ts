/**
 * Draws the history before a loss. At its end, a victim is in the only quorum of acknowledged writes. The history has
 * elections, restarts, snapshots, changes of voters and the creation of a space, and the victim's disk is copied throughout.
 */
import type { GroupId } from "../../raft/mod.ts";
import { between, happens, pick, sample, shuffled } from "../run/random_draws.ts";
import type { DiskFiles } from "../world/disk.ts";
import type { Host } from "../world/host.ts";
import { type Director, idsOf, requestTransfer, requestVoters, spaceGroup } from "./director.ts";
import type { Script } from "./script.ts";

/** Keeps the entries of `group` from the laggards, until the returned function is called. */
export type Lag = (laggards: readonly Host[], group: GroupId) => () => void;

export class OnlyQuorum {
  readonly victim: Host;
  /** The other nodes that have the last writes. With the victim, they are the smallest majority. */
  readonly holders: readonly Host[];
  readonly laggards: readonly Host[];
  /** The group of the last writes. Another group may have such writes too. */
  readonly group: GroupId;
  /** The earlier states of the victim's disk, oldest first. */
  readonly copies: DiskFiles[] = [];
  /** The state of the victim's disk when the laggards fell behind. */
  copyAtLag: DiskFiles | null = null;
  endLag: () => void = () => undefined;
  /** Whether the holders are learners in `default`, which then works without them. */
  readonly demotesHolders: boolean;
  /** The nodes that may become the leader of {@link group}. */
  private candidates: readonly Host[] = [];

  constructor(
    private readonly director: Director,
    private readonly lag: Lag,
  ) {
    const { cluster, random } = director;
    const [victim, ...others] = shuffled(random, cluster.hosts) as [Host, ...Host[]];
    const holderCount = Math.floor(cluster.hosts.length / 2);
    this.victim = victim;
    this.holders = others.slice(0, holderCount);
    this.laggards = others.slice(holderCount);
    this.group = pick(random, [0, spaceGroup]);
    this.demotesHolders = this.group !== 0 && this.laggards.length > 0 && happens(random, 0.4);
  }

  *play(): Script {
    const { director, victim, holders, laggards, group, demotesHolders } = this;
    const { cluster, random } = director;
    const quorum = [victim, ...holders];
    director.note(`n${victim.id} will forget writes of group ${group} that n${idsOf(holders).join(", n")} hold`);
    yield* director.raiseLevel();
    yield* this.beginWithAnyVoters();
    const shrinks = laggards.length > 0 && happens(random, demotesHolders ? 0.7 : 0.3);
    const shrinksEarly = shrinks && (demotesHolders || happens(random, 0.3));
    yield* this.changeVoters(shrinksEarly ? quorum : cluster.hosts);
    if (demotesHolders) yield* director.setVoters(0, [victim, ...laggards]);
    yield* this.mix(director.groups);

    yield* director.moveLeader(group, pick(random, quorum));
    yield* director.pause(pick(random, [0, 0.3]));
    this.copyAtLag = this.copy();
    this.endLag = this.lag(laggards, group);
    this.candidates = quorum;
    const groups = demotesHolders ? [group] : director.groups;
    if (happens(random, 0.5)) yield* this.mix(groups);
    if (shrinks && !shrinksEarly) yield* this.changeVoters(quorum);
    for (const each of shuffled(random, groups)) yield* director.write(each);
  }

  /**
   * The loss may strike during an election, a write or a change of voters. A change from or to two voters is left out: the
   * other voter may need the vote of the victim, whose note names no partner, and then only an operator can end the wait.
   */
  *beginLastStep(): Script {
    const { director, victim, holders, group } = this;
    const { cluster, random } = director;
    const leader = director.leaderOf(group);
    const leaderOfDefault = director.leaderOf(0);
    const step = pick(random, ["none", "none", "write", "election", "voters"] as const);
    if (leader === null || step === "none") return;
    if (step === "write") director.clientOf(group).put(leader, () => undefined);
    if (step === "election") requestTransfer(leader, group, pick(random, this.candidates).id);
    if (step === "voters" && holders.length > 1 && leaderOfDefault !== null)
      requestVoters(leaderOfDefault, group, idsOf(pick(random, [cluster.hosts, [victim, ...holders]])));
    yield* director.pauseUpTo(1);
  }

  /** The first voters often differ from the last. The victim may be the only voter, or one of two. */
  private *beginWithAnyVoters(): Script {
    const { director, victim, group } = this;
    const { cluster, random } = director;
    const others = cluster.hosts.filter((host) => host !== victim);
    const voters = [victim, ...sample(random, others, pick(random, [0, 0, 1, 1, others.length, others.length]))];
    if (group !== 0 || happens(random, 0.6))
      yield* this.copyDuring(director.createSpace(group === 0 ? cluster.hosts : voters));
    yield* this.changeVoters(voters);
    yield* this.mix(director.groups);
  }

  private *changeVoters(voters: readonly Host[]): Script {
    yield* this.copyDuring(this.director.setVoters(this.group, voters));
    this.candidates = voters;
  }

  private *mix(groups: readonly GroupId[]): Script {
    const { director, victim, group } = this;
    const { cluster, random } = director;
    for (let left = random.integer(1, 3); left > 0; left--) {
      const step = pick(random, ["write", "write", "election", "election", "restart", "snapshot"] as const);
      if (step === "election") yield* this.copyDuring(director.moveLeader(group, pick(random, this.candidates)));
      if (step === "restart") {
        director.switchOff([victim]);
        director.switchOn([victim]);
      }
      if (step === "snapshot") {
        const host = pick(random, cluster.hosts);
        host.input(() => host.node?.hosts(group) === true && host.node.compactLog(group));
      }
      for (const each of groups) yield* this.copyDuring(director.write(each));
    }
  }

  /** Copies the victim's disk before a step, and at a random moment of the step. */
  private *copyDuring(step: Script): Script {
    const { cluster, random } = this.director;
    this.copy();
    const during = cluster.timeline.after(between(random, 0, this.director.roundMs), () => this.copy());
    yield* step;
    during.cancel();
  }

  private copy(): DiskFiles {
    const files = this.victim.disk.copyFiles();
    this.copies.push(files);
    return files;
  }
}
