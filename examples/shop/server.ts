/** The shop's web server: `GET /` returns the prices in cents, and `POST /tea` orders tea. */
import { createServer, type IncomingMessage } from "node:http";
import { connectFromEnv } from "proa";

const client = connectFromEnv();
let prices: Record<string, number> = {};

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
  const parsed = [...values].map(([item, text]) => [item, Number(text)] as const);
  const invalid = parsed.find(([, cents]) => !Number.isSafeInteger(cents) || cents <= 0);
  if (invalid === undefined) prices = Object.fromEntries(parsed);
  else console.error(`keeping the previous prices: the price of ${invalid[0]} is not a positive integer`);
  if (!server.listening) server.listen(8000, "127.0.0.1");
}
