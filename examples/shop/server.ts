/** The shop's web server: `GET /` returns the prices in cents, and `POST /tea` orders tea. */
import { createServer, type IncomingMessage } from "node:http";
import { connectFromEnv } from "proa";
import { z } from "zod";

const client = connectFromEnv();
const Prices = z.record(z.string(), z.coerce.number().int().positive());
let prices: z.infer<typeof Prices> = {};

async function respond({ method, url = "/" }: IncomingMessage): Promise<[status: number, body: string]> {
  if (method === "GET") return [200, JSON.stringify(prices)];
  const item = url.slice(1);
  if (!Object.hasOwn(prices, item)) return [404, "no such item"];
  const id = await client.incr("shop/last_order");
  await client.put(`shop/orders/${id}`, `${item} for ${prices[item]}`);
  return [201, `order ${id}`];
}

const server = createServer((request, response) => {
  respond(request).then(
    ([status, body]) => response.writeHead(status).end(`${body}\n`),
    (error: unknown) => response.writeHead(503).end(`${String(error)}\n`),
  );
});

for await (const values of client.prefix("shop/prices/").follow()) {
  const parsed = Prices.safeParse(Object.fromEntries(values));
  if (parsed.success) prices = parsed.data;
  else console.error(`keeping the previous prices:\n${z.prettifyError(parsed.error)}`);
  if (!server.listening) server.listen(8000, "127.0.0.1");
}
