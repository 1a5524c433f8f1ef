/** The spaces that this node can serve: which one a name means, and what its handlers work with. */
import { ProaError } from "../../lib/errors.ts";
import type { NodeService } from "../../node/mod.ts";
import type { GroupId } from "../../raft/mod.ts";
import { defaultSpace } from "../../wire/mod.ts";
import type { Access } from "../access/access.ts";
import { groupZero } from "../group.ts";

/** A space by its name and its group. */
export interface NamedSpace {
  readonly name: string;
  readonly id: GroupId;
}

/** So many names an error lists. */
const namesMax = 20;

/** What handlers work with in one space, as far as it has to end with the space. */
interface Ending {
  readonly space: string;
  readonly watches: { stop(reason?: ProaError): void };
  readonly events: { stop(reason?: ProaError): void };
}

export interface ServedSpacesOptions<Context> {
  readonly node: NodeService;
  readonly access: Access;
  /** Makes what handlers of a space work with, which this node hosts. */
  readonly newContext: (space: NamedSpace) => Context;
}

export class ServedSpaces<Context extends Ending> {
  private readonly contexts = new Map<GroupId, Context>();
  private readonly stopListening: () => void;

  constructor(private readonly options: ServedSpacesOptions<Context>) {
    const { node } = options;
    this.stopListening = node.onChange((group) => {
      if (this.contexts.has(group) && !node.hosts(group)) this.end(group);
    });
  }

  /** The space of this name, as far as this node knows. */
  named(name: string): NamedSpace | null {
    return name === defaultSpace ? { name, id: groupZero } : this.options.node.spaces.named(name);
  }

  /** Whether there is a group, as far as this node knows. */
  has(group: GroupId): boolean {
    return group === groupZero || this.options.node.spaces.byId(group) !== null;
  }

  /** The same by the newest directory, where this node may lag. Rejects with NO_SPACE. */
  async find(name: string): Promise<NamedSpace> {
    const known = this.named(name);
    if (known !== null) return known;
    await this.options.access.catchUp();
    const found = this.named(name);
    if (found === null) throw this.unknown(name);
    return found;
  }

  /** What handlers of `space` work with; this node must host it. */
  contextOf(space: NamedSpace): Context {
    let context = this.contexts.get(space.id);
    if (context === undefined) this.contexts.set(space.id, (context = this.options.newContext(space)));
    return context;
  }

  unknown(name: string): ProaError {
    const names = [defaultSpace, ...this.options.node.spaces.list.map((space) => space.name)];
    const more = names.length > namesMax ? `, and ${names.length - namesMax} more` : "";
    return new ProaError(
      "NO_SPACE",
      `Cannot find the space ${JSON.stringify(name.slice(0, 64))}: there is ${names.slice(0, namesMax).join(", ")}${more}`,
      { hint: "proa space ls, or: proa space create NAME" },
    );
  }

  stop(): void {
    this.stopListening();
    for (const group of [...this.contexts.keys()]) this.end(group);
  }

  private end(group: GroupId): void {
    const context = this.contexts.get(group);
    if (context === undefined) return;
    this.contexts.delete(group);
    const reason = this.has(group) ? undefined : this.unknown(context.space); // else another node has it, or will
    context.watches.stop(reason);
    context.events.stop(reason);
  }
}
