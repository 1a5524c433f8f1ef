/** The implementation of `proa space`. */
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { isInteractive, askConfirmation } from "../../input/confirmation.ts";
import { bytesText } from "../../output/bytes_text.ts";
import { table } from "../../output/table.ts";
import { usageError } from "../../parser/usage_error.ts";
import { changeAccessPolicy, type Json, readAccessPolicy } from "../../../src/client/http/user_requests.ts";
import { ProaError } from "../../../src/lib/errors.ts";

interface SpaceOptions {
  readonly name: string;
  readonly voters: readonly number[] | "all" | undefined;
  readonly quota: number | "none" | undefined;
}

/** A space in the response to `GET /v1/spaces`. */
interface Space {
  readonly name: string;
  readonly id: number;
  readonly quota_bytes: number | null;
  readonly wanted_voters: readonly number[] | null;
  readonly voters: readonly number[];
  readonly leader: number | null;
  readonly revision: number | null;
  readonly keys: number | null;
  readonly bytes: number | null;
}

export async function create(options: SpaceOptions, context: Context): Promise<void> {
  const { name } = options;
  const space = await changeAccessPolicy(clientOf(context), {
    method: "POST",
    path: "/v1/spaces",
    operationName: `create the space ${name}`,
    body: { name, ...bodyOf(options) },
  });
  context.output.confirmation(space, `ok space ${name} voters=${votersText(asSpace(space))}`);
}

export async function set(options: SpaceOptions, context: Context): Promise<void> {
  const { name } = options;
  const body = bodyOf(options);
  if (Object.keys(body).length === 0) throw usageError("space set", "neither --quota nor --voters is given");
  const operationName = `change the space ${name}`;
  const space = await changeAccessPolicy(clientOf(context), {
    method: "PATCH",
    path: pathOf(name),
    operationName,
    body,
  });
  if (space["moving"] === true)
    context.output.note(
      `the space ${name} is still moving: keep its old voters running, and see proa space show ${name}`,
    );
  context.output.confirmation(
    space,
    `ok space ${name} voters=${votersText(asSpace(space))} quota=${quotaText(asSpace(space))}`,
  );
}

export async function ls(context: Context): Promise<void> {
  const response = await readAccessPolicy(clientOf(context), "/v1/spaces", "list spaces");
  const columns = [
    { title: "SPACE" },
    { title: "LEADER" },
    { title: "VOTERS" },
    { title: "KEYS", align: "right" },
    { title: "SIZE", align: "right" },
    { title: "QUOTA", align: "right" },
  ] as const;
  context.output.result(response, () =>
    table(
      columns,
      (response["spaces"] as readonly Json[])
        .map(asSpace)
        .map((space) => [
          space.name,
          numberOrDash(space.leader),
          votersText(space),
          numberOrDash(space.keys),
          space.bytes === null ? "–" : bytesText(space.bytes),
          quotaText(space),
        ]),
    ),
  );
}

export async function show({ name }: { readonly name: string }, context: Context): Promise<void> {
  const response = await readAccessPolicy(clientOf(context), pathOf(name), `show the space ${name}`);
  context.output.result(response, () => {
    const space = asSpace(response);
    const inheritedText = space.wanted_voters === null ? ", as the cluster" : "";
    const rows = [
      ["space", space.name],
      ["leader", numberOrDash(space.leader)],
      ["voters", `${votersText(space)}${inheritedText}`],
      ["revision", numberOrDash(space.revision)],
      ["keys", numberOrDash(space.keys)],
      ["size", space.bytes === null ? "–" : bytesText(space.bytes)],
      ["quota", quotaText(space)],
    ] as const;
    return rows.map(([title, value]) => `${title.padEnd(8)}  ${value}\n`).join("");
  });
}

export async function remove(
  { name, yes }: { readonly name: string; readonly yes: boolean },
  context: Context,
): Promise<void> {
  const operationName = `remove the space ${name}`;
  if (!yes) await confirm(name, context);
  const response = await changeAccessPolicy(clientOf(context), { method: "DELETE", path: pathOf(name), operationName });
  context.output.confirmation(response, `ok removed space ${name}`);
}

/** Returns if the user confirms. Throws USAGE for any other answer, or if there is no terminal to prompt on. */
async function confirm(name: string, context: Context): Promise<void> {
  const { keys } = asSpace(await readAccessPolicy(clientOf(context), pathOf(name), `remove the space ${name}`));
  const lost = keys === null ? "all of its keys" : keys === 1 ? "its key" : `its ${keys} keys`;
  const usageErrorOf = (reason: string): ProaError =>
    new ProaError("USAGE", `Cannot remove the space ${name}${reason}`, {
      hint: `nothing was changed; to continue anyway: proa space rm ${name} --yes`,
    });
  if (!isInteractive(context.output)) throw usageErrorOf(` without --yes: ${lost} would be lost`);
  if (!(await askConfirmation(`Remove the space ${name} with ${lost}?`)))
    throw usageErrorOf(": the answer was not yes");
}

function bodyOf({ voters, quota }: SpaceOptions): Json {
  return {
    ...(voters !== undefined && { voters: voters === "all" ? null : voters }),
    ...(quota !== undefined && { quota_bytes: quota === "none" ? 0 : quota }),
  };
}

/** test/protocols/rest/openapi_test.ts verifies that responses have this shape. */
function asSpace(response: Json): Space {
  return response as unknown as Space;
}

/** The current voters, plus the target voters while the space is moving. */
function votersText({ voters, wanted_voters: wanted }: Space): string {
  const [current, target] = [voters.join(","), (wanted ?? voters).join(",")];
  return current === target ? current : `${current} → ${target}`;
}

function quotaText({ quota_bytes: quota }: Space): string {
  return quota === null ? "none" : bytesText(quota);
}

function numberOrDash(value: number | null): string {
  return value === null ? "–" : String(value);
}

function pathOf(name: string): string {
  return `/v1/spaces/${encodeURIComponent(name)}`;
}
