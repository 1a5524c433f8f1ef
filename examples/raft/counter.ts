// A replicated counter: POST adds 1 and GET reads it. Arguments: ID HTTP_PORT SERVERS [ADDRESS_TO_JOIN]
import { createServer } from "node:http";
import process from "node:process";
import { startReplica } from "proa/raft";

function counter() {
  let value = 0;
  return {
    apply: (amount: number) => (value += amount),
    query: () => value,
    snapshot: () => value,
    restore: (state: number) => (value = state),
  };
}

const [id = "1", port = "8001", servers = "1,127.0.0.1:4001", ...join] = process.argv.slice(2);
const replica = await startReplica({
  id: Number(id),
  servers,
  join,
  data: `counter-${id}`,
  machine: counter,
  snapshotEntries: 100,
});

createServer((request, response) => {
  const reply = request.method === "POST" ? replica.propose(1) : replica.read();
  reply.then(
    (body) => response.end(`${JSON.stringify(body)}\n`),
    (error: unknown) => response.writeHead(503).end(`${String(error)}\n`),
  );
}).listen(Number(port), "127.0.0.1");
