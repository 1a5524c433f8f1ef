/** The implementation of `proa space`. */
import { clientOf } from "../../client/client.ts";
import type { Context } from "../../context.ts";
import { canAsk, isYes } from "../../input/yes.ts";
import { bytesText } from "../../output/bytes_text.ts";
import { table } from "../../output/table.ts";
import { usageError } from "../../parser/usage_error.ts";
import { changeRules, type Json, readRules } from "../../../src/client/http/user_requests.ts";
import { ProaError } from "../../../src/lib/errors.ts";

interface Wishes {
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

export async function create(wishes: Wishes, context: Context): Promise<void> {
  const { name } = wishes;
  const space = await changeRules(clientOf(context), {
    method: "POST",
    path: "/v1/spaces",
    doing: `create the space ${name}`,
    body: { name, ...bodyOf(wishes) },
  });
  context.output.confirmation(space, `ok space ${name} voters=${votersText(asSpace(space))}`);
}

export async function set(wishes: Wishes, context: Context): Promise<void> {
  const { name } = wishes;
  const body = bodyOf(wishes);
  if (Object.keys(body).length === 0) throw usageError("space set", "neither --quota nor --voters is given");
  const doing = `change the space ${name}`;
  const space = await changeRules(clientOf(context), { method: "PATCH", path: pathOf(name), doing, body });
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
  const answer = await readRules(clientOf(context), "/v1/spaces", "list spaces");
  const columns = [
    { title: "SPACE" },
    { title: "LEADER" },
    { title: "VOTERS" },
    { title: "KEYS", align: "right" },
    { title: "SIZE", align: "right" },
    { title: "QUOTA", align: "right" },
  ] as const;
  context.output.result(answer, () =>
    table(
      columns,
      (answer["spaces"] as readonly Json[])
        .map(asSpace)
        .map((space) => [
          space.name,
          shown(space.leader),
          votersText(space),
          shown(space.keys),
          space.bytes === null ? "–" : bytesText(space.bytes),
          quotaText(space),
        ]),
    ),
  );
}

export async function show({ name }: { readonly name: string }, context: Context): Promise<void> {
  const answer = await readRules(clientOf(context), pathOf(name), `show the space ${name}`);
  context.output.result(answer, () => {
    const space = asSpace(answer);
    const follows = space.wanted_voters === null ? ", as the cluster" : "";
    const rows = [
      ["space", space.name],
      ["leader", shown(space.leader)],
      ["voters", `${votersText(space)}${follows}`],
      ["revision", shown(space.revision)],
      ["keys", shown(space.keys)],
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
  const doing = `remove the space ${name}`;
  if (!yes) await confirm(name, context);
  const answer = await changeRules(clientOf(context), { method: "DELETE", path: pathOf(name), doing });
  context.output.confirmation(answer, `ok removed space ${name}`);
}

/** Returns if the user confirms. Throws USAGE for any other answer, or if there is no terminal to prompt on. */
async function confirm(name: string, context: Context): Promise<void> {
  const { keys } = asSpace(await readRules(clientOf(context), pathOf(name), `remove the space ${name}`));
  const lost = keys === null ? "all of its keys" : keys === 1 ? "its key" : `its ${keys} keys`;
  const refuse = (why: string): ProaError =>
    new ProaError("USAGE", `Cannot remove the space ${name}${why}`, {
      hint: `nothing was changed; to continue anyway: proa space rm ${name} --yes`,
    });
  if (!canAsk(context.output)) throw refuse(` without --yes: ${lost} would be lost`);
  if (!(await isYes(`Remove the space ${name} with ${lost}?`))) throw refuse(": the answer was not yes");
}

function bodyOf({ voters, quota }: Wishes): Json {
  return {
    ...(voters !== undefined && { voters: voters === "all" ? null : voters }),
    ...(quota !== undefined && { quota_bytes: quota === "none" ? 0 : quota }),
  };
}

/** test/protocols/rest/openapi_test.ts verifies that responses have this shape. */
function asSpace(answer: Json): Space {
  return answer as unknown as Space;
}

/** The current voters, plus the target voters while the space is moving. */
function votersText({ voters, wanted_voters: wanted }: Space): string {
  const [now, then] = [voters.join(","), (wanted ?? voters).join(",")];
  return now === then ? now : `${now} → ${then}`;
}

function quotaText({ quota_bytes: quota }: Space): string {
  return quota === null ? "none" : bytesText(quota);
}

function shown(value: number | null): string {
  return value === null ? "–" : String(value);
}

function pathOf(name: string): string {
  return `/v1/spaces/${encodeURIComponent(name)}`;
}
