/**
 * Loads the keys under `config/` as one object, and reloads it after every change. An invalid change is reported, and the
 * program keeps its last valid configuration.
 *
 *     echo '{greeting: hi, workers: 4}' | proa kv apply - --from yaml --prefix config/
 *     proa kv put config/greeting hello
 */
import { connectFromEnv } from "proa";
import { z } from "zod";

const Config = z.object({
  greeting: z.string().optional(),
  workers: z.number().int().positive().optional(),
});

const client = connectFromEnv();
const config = client.prefix("config/").object(Config);

for await (const { greeting, workers } of config.follow({ onInvalid: (error) => console.log(error.message) })) {
  console.log(`configuration: ${JSON.stringify({ greeting, workers })}`);
}
