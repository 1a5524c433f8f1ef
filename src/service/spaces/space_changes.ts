/** Reads and changes the directory of spaces, on any node, for authorized clients. */
import { written } from "../../lib/byte_writer.ts";
import { decodeStart } from "../../lib/codec.ts";
import { type Hint, invalidRequest, proa, ProaError } from "../../lib/errors.ts";
import { isSpaceName, spaceNameError } from "../../lib/space_name.ts";
import type { GroupId, NodeId } from "../../raft/mod.ts";
import {
  type CommandResult,
  createdSpace,
  defaultSpace,
  featureLevels,
  readResult,
  type Space,
  type SpaceChange,
  spaceRejection,
  writeSpaceChange,
} from "../../wire/mod.ts";
import { spacesEvent } from "../access/audit_events.ts";
import { awaitApplied, type Call, catchUp, submit, afterChange } from "../call.ts";
import { groupZero } from "../group.ts";
import { operation } from "../operation.ts";
import { awaitRemoval, surveyReplicas } from "./removal_check.ts";
import { awaitSpaceVoters } from "./space_voters.ts";
import { withoutCredentials } from "../../lib/secrets.ts";

/** The settings in a request that creates or changes a space. */
export interface SpaceOptions {
  /** Null: follow the voters of `default`, including later changes. */
  readonly voters?: readonly NodeId[] | null | undefined;
  readonly quotaBytes?: number | undefined;
}

/** Resolves once this node knows the new space. Its members then create the group. */
export async function createSpace(call: Call, name: string, options: SpaceOptions): Promise<GroupId> {
  const reject = (reason: string, hint?: Hint): ProaError =>
    invalidRequest(`create the space ${JSON.stringify(withoutCredentials(name).slice(0, 64))}`, reason, hint);
  if (!isSpaceName(name)) throw reject(spaceNameError(name));
  const all = await votersOfDefault(call);
  const voters = checkedVoters(call, options.voters ?? null, reject);
  const { node, platform } = call.context;
  const hasEpochs = node.view(groupZero).level >= featureLevels.epochs;
  // The directory does not keep the names of removed spaces.
  if (!hasEpochs && node.spaces.removedCount > 0 && name !== defaultSpace && node.spaces.named(name) === null) {
    const reason = `below feature level ${featureLevels.epochs}, it could repeat the fencing tokens of a removed space`;
    throw new ProaError("UPGRADE_NEEDED", `Cannot create the space ${name}: ${reason}`, {
      hint: ["once every node runs this release, run ", proa`cluster upgrade`],
    });
  }
  const result = await change(call, name, {
    kind: "create",
    name,
    founders: voters ?? all,
    voters,
    quotaBytes: options.quotaBytes ?? 0,
    ...(hasEpochs && { wallTimeMs: Math.floor(platform.wallTime()) }),
  });
  return decodeStart(createdSpace, result.body ?? new Uint8Array(4)).id;
}

/** Waits until the space has committed its new voters. Returns false if it is still moving at the deadline, or without `wait`. */
export async function changeSpace(
  call: Call,
  name: string,
  { wait = true, ...options }: SpaceOptions & { readonly wait?: boolean | undefined },
): Promise<boolean> {
  const { id } = await newestSpace(call, name, "change");
  const reject = (reason: string, hint?: Hint): ProaError => invalidRequest(`change the space ${name}`, reason, hint);
  const { quotaBytes } = options;
  const voters = options.voters === undefined ? undefined : checkedVoters(call, options.voters, reject);

  await change(call, name, {
    kind: "change",
    id,
    ...(voters !== undefined && { voters }),
    ...(quotaBytes !== undefined && { quotaBytes }),
  });
  return voters === undefined || (wait && (await awaitSpaceVoters(call, (space) => space.id === id)).length === 0);
}

/** Removes the space and all of its data. Returns the nodes that may keep serving it, because they lack the removal. */
export async function removeSpace(call: Call, name: string): Promise<readonly NodeId[]> {
  const space = await newestSpace(call, name, "remove");
  const replicas = await surveyReplicas(call, space);
  await change(call, name, { kind: "remove", id: space.id });
  return awaitRemoval(call, replicas);
}

/** Reads a space linearizably. Throws NOT_FOUND, or INVALID_REQUEST for `default`. */
async function newestSpace(call: Call, name: string, action: string): Promise<Space> {
  if (name === defaultSpace) {
    throw invalidRequest(
      `${action} the space ${defaultSpace}`,
      "it stores the list of spaces and the cluster's membership",
      ["its voters are those of the cluster: ", proa`cluster members`],
    );
  }
  await catchUp(call);
  const space = call.context.node.spaces.named(name);
  if (space === null) throw noSuchSpace(name, action);
  return space;
}

export function noSuchSpace(name: string, action: string): ProaError {
  return new ProaError(
    "NOT_FOUND",
    `Cannot ${action} the space ${JSON.stringify(withoutCredentials(name).slice(0, 64))}: it does not exist`,
    {
      hint: proa`space ls`,
    },
  );
}

/** Reads the cluster's voters linearizably. They are the initial voters of a space that specifies none. */
async function votersOfDefault(call: Call): Promise<readonly NodeId[]> {
  await catchUp(call);
  return call.context.node.status(groupZero).members.voters;
}

/** Returns the voters in ascending order. Each must be a member of the cluster. */
function checkedVoters(
  { context }: Call,
  voters: readonly NodeId[] | null,
  reject: (reason: string, hint?: Hint) => ProaError,
): readonly NodeId[] | null {
  if (voters === null) return null;
  const { members } = context.node.status(groupZero);
  const known = [...members.voters, ...members.learners];
  const unknownIds = voters.filter((id) => !known.includes(id));
  if (voters.length === 0) throw reject("the list of voters is empty", "omit voters to follow the cluster's voters");
  if (unknownIds.length > 0)
    throw reject(`node ${unknownIds.join(", ")} is not a member of the cluster`, proa`cluster members`);
  return [...new Set(voters)].sort((a, b) => a - b);
}

/** Resolves once this node has applied the change. */
async function change(call: Call, name: string, what: SpaceChange): Promise<CommandResult> {
  const result = await writeDirectory(call, { name, what });
  await afterChange(awaitApplied(call));
  return result;
}

const writeDirectory = operation<{ readonly name: string; readonly what: SpaceChange }, CommandResult>({
  action: "change the spaces",
  need: "root",
  audit: ({ name, what }) => spacesEvent(name, what),
  run(call, { name, what }) {
    const body = written(writeSpaceChange, what);
    return submit(call, { kind: "write", consistency: "linearizable", count: 1, body }, (response) => {
      const result = readResult(response);
      if (result.status === "spaceRefused") throw spaceChangeError(result, name, what.kind);
      return { ...result, body: result.body?.slice() };
    });
  },
});

function spaceChangeError({ body }: CommandResult, name: string, action: SpaceChange["kind"]): ProaError {
  const violation = decodeStart(spaceRejection, body);
  switch (violation.reason) {
    case "exists":
      return new ProaError("ALREADY_EXISTS", `Cannot create the space ${name}: it already exists`, {
        hint: proa`space show ${name}`,
      });
    case "reserved":
      return new ProaError("ALREADY_EXISTS", `Cannot create the space ${name}: its name is still reserved`, {
        hint: proa`space show ${name}`,
      });
    case "noSpace":
      return noSuchSpace(name, action);
    case "tooMany":
      return invalidRequest(
        `create the space ${name}`,
        `the limit of ${violation.name} is reached`,
        proa`space rm NAME`,
      );
  }
}
