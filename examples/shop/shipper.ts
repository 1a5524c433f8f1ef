/** Ships the shop's orders while it is the leader of all shippers. Argument: NAME */
import { connectFromEnv } from "proa";

const client = connectFromEnv();
const name = process.argv[2] ?? "unnamed";
const leadership = await client.election("shipper").campaign(name, { ttlMs: 5000 });

for await (const { items } of client.mirror({ prefix: "shop/orders/" }, { signal: leadership.lost })) {
  for (const order of items) {
    await client.txn({
      if: [
        { key: leadership.key, createRevision: leadership.token },
        { key: order.key, exists: true },
      ],
      then: [
        { delete: order.key },
        { put: order.keyText.replace("orders", "shipped"), value: `${order.text}, shipped by ${name}` },
      ],
    });
  }
}
