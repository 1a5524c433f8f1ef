/**
 * Loads the keys under `config/`, and reloads them after every change.
 *
 *     proa kv put config/greeting hello
 */
import { connectFromEnv } from "proa";

const client = connectFromEnv();

for await (const config of client.prefix("config/").follow()) {
  console.log(`configuration: ${JSON.stringify(Object.fromEntries(config))}`);
}
