/** What the tests of `view.object` share. */
import { readYaml } from "../../../cli/import/yaml_pairs.ts";
import type { Client, Schema } from "../../../src/connect.ts";
import { inVirtualTime } from "../../cluster/virtual_cluster.ts";

export const withClient = (body: (client: Client) => Promise<void>) =>
  inVirtualTime({ nodes: 1 }, ({ client }) => body(client));

/** Stores the keys that `kv apply` makes of a file. */
export async function applyFile(
  client: Client,
  text: string,
  read = (yaml: string) => readYaml(yaml, false),
): Promise<void> {
  const values = new Map(read(text).pairs.map(({ command }) => [Buffer.from(command.key).toString(), command.value]));
  await client.apply("app/", values, { allowEmpty: true, allowShrink: true });
}

export const get = (client: Client, schema: Schema) => client.prefix("app/").object(schema).get();

/** The schema of a library that has no Standard JSON Schema, such as Valibot. */
export function undeclared(schema: Schema): Schema {
  return { "~standard": { validate: schema["~standard"].validate } };
}
