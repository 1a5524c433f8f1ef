/** A node of the floor (floor.go) on Bun, which shows the runtime's share of a put: `bare_bun.ts FILE ADDRESS [FOLLOWER…]`. */
import { fdatasyncSync, openSync, writeSync } from "node:fs";

const [path = "", address = "", ...followers] = process.argv.slice(2);
const [message, block, fileBlocks] = [new Uint8Array(300), new Uint8Array(4096), 1024];
const file = openSync(path, "w");
for (let left = fileBlocks; left > 0; left--) writeSync(file, block);
fdatasyncSync(file);

let index = 0;
/** The client whose put waits for a follower. */
let waiting: Bun.Socket | null = null;

const peers = await Promise.all(followers.map(dial));
Bun.listen({
  ...hostAndPort(address),
  socket: {
    open: (client) => void client.setNoDelay(true),
    data(client, { length }) {
      // A follower that lags receives several messages at once.
      for (let left = length; left > 0; left -= message.length) {
        for (const peer of peers) peer.write(message);
        writeSync(file, block, 0, block.length, (++index % fileBlocks) * block.length);
        fdatasyncSync(file);
        if (peers.length === 0) client.write(message);
        else waiting = client;
      }
    },
  },
});

function dial(follower: string): Promise<Bun.Socket> {
  let receivedBytes = 0;
  const socket: Bun.SocketHandler = {
    open: (peer) => void peer.setNoDelay(true),
    data(_, { length }) {
      if ((receivedBytes += length) < index * message.length) return;
      waiting?.write(message);
      waiting = null;
    },
  };
  return Bun.connect({ ...hostAndPort(follower), socket }).catch(() => Bun.sleep(20).then(() => dial(follower)));
}

function hostAndPort(text: string): { readonly hostname: string; readonly port: number } {
  const [hostname = "", port] = text.split(":");
  return { hostname, port: Number(port) };
}
