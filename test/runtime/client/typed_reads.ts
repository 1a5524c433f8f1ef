/** What the tests of `view.object` share. */
import { readYaml } from "../../../cli/import/yaml_pairs.ts";
import { applyKeys } from "../../../src/client/apply/apply.ts";
import type { Client, Schema } from "../../../src/connect.ts";
import { inVirtualTime } from "../../cluster/virtual_cluster.ts";

export const withClient = (body: (client: Client) => Promise<void>) =>
  inVirtualTime({ nodes: 1 }, ({ client }) => body(client));

/** Stores the keys and the types that `kv apply` makes of a file. */
export async function applyFile(
  client: Client,
  text: string,
  read = (yaml: string) => readYaml(yaml, { flatten: true }),
): Promise<void> {
  const { pairs, nullTypes = [] } = read(text);
  const prefix = Buffer.from("app/");
  const puts = pairs.map(({ command }) => ({ ...command, key: Buffer.concat([prefix, command.key]) }));
  const nulls = Array.from(nullTypes, ([name, type]) => ({ key: Buffer.from(`app/${name}`), type }));
  const request = { prefix, puts, nulls, dryRun: false, ifRevision: null, requestId: null, allowShrink: true };
  await applyKeys({ store: client, clock: client.clock }, { ...request, failOnHotfix: false }, {});
}

/** Stores keys without types, as a put, a `.env` file or an apply of 0.7.0 does. */
export async function putTexts(client: Client, texts: Readonly<Record<string, string>>): Promise<void> {
  await client.deleteRange({ prefix: "app/" });
  for (const [name, text] of Object.entries(texts)) await client.put(`app/${name}`, text);
}

export const get = (client: Client, schema: Schema) => client.prefix("app/").object(schema).get();

/** The schema of a library that has no Standard JSON Schema, such as zod 3. */
export function undeclared(schema: Schema): Schema {
  return { "~standard": { validate: schema["~standard"].validate } };
}
