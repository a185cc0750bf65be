// The floor: the least that a write costs on Node.js if two of three servers must sync it. The leader batches
// `set` requests of the text protocol, sends each batch to two followers and writes it to its own log. There is
// no state machine, no checksum and no election.
//
// Usage: floor-server.js <log file> <peer port> [<client port>]. The server with a client port is the leader.
// A batch is its length in four bytes, which the length includes, and the requests. A follower acknowledges each
// batch with one byte.
import { constants, openSync, write, writeFileSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';

const HOST = '127.0.0.1';
/** The log is a preallocated ring, so a sync writes no metadata. */
const LOG_BYTES = 64 * 2 ** 20;
const LENGTH_BYTES = 4;
const FOLLOWERS = 2;
const QUORUM = 2;
const RECONNECT_MS = 20;
const LF = 0x0a;
const SPACE = 0x20;
const CRLF_BYTES = 2;

class Log {
  readonly #descriptor: number;
  #offset = 0;

  constructor(file: string) {
    writeFileSync(file, Buffer.alloc(LOG_BYTES), { flush: true });
    this.#descriptor = openSync(file, constants.O_WRONLY | constants.O_DSYNC);
  }

  append(bytes: Buffer, synced: () => void): void {
    if (this.#offset + bytes.length > LOG_BYTES) this.#offset = 0;
    write(this.#descriptor, bytes, 0, bytes.length, this.#offset, (error) => {
      if (error !== null) throw error;
      synced();
    });
    this.#offset += bytes.length;
  }
}

function follow(log: Log, port: number): void {
  const socket = connect({ host: HOST, port, noDelay: true });
  const acknowledge = (): void => void socket.write('a');
  let chunks: Buffer[] = [];
  let received = 0;
  let needed = LENGTH_BYTES;
  socket.on('error', () => setTimeout(() => follow(log, port), RECONNECT_MS));
  socket.on('data', (chunk: Buffer) => {
    chunks.push(chunk);
    received += chunk.length;
    if (received < needed) return;
    let bytes = chunks.length === 1 ? chunk : Buffer.concat(chunks);
    for (;;) {
      needed = bytes.length < LENGTH_BYTES ? LENGTH_BYTES : bytes.readUInt32LE(0);
      if (bytes.length < needed) break;
      log.append(bytes.subarray(0, needed), acknowledge);
      bytes = bytes.subarray(needed);
    }
    received = bytes.length;
    chunks = received === 0 ? [] : [bytes];
  });
}

/** The complete requests from one socket read. */
interface Requests {
  readonly client: Socket;
  readonly count: number;
  readonly bytes: Buffer;
}

/** Keeps one batch in flight. Requests that arrive meanwhile form the next batch. */
class Leader {
  readonly #log: Log;
  readonly #followers: Socket[] = [];
  /** The number of batches that each server has synced, starting with the leader. */
  readonly #synced = [0];
  #sent = 0;
  #queued: Requests[] = [];
  #inFlight: Requests[] | null = null;
  #isScheduled = false;

  constructor(log: Log) {
    this.#log = log;
  }

  /** Returns the number of followers. */
  addFollower(socket: Socket): number {
    const server = this.#synced.push(0) - 1;
    socket.on('data', (acknowledgements: Buffer) => this.#advance(server, acknowledgements.length));
    return this.#followers.push(socket);
  }

  addClient(client: Socket): void {
    let partial: Buffer | null = null;
    client.on('error', () => client.destroy());
    client.on('data', (chunk: Buffer) => {
      const bytes = partial === null ? chunk : Buffer.concat([partial, chunk]);
      let end = 0;
      let count = 0;
      for (let next = requestEnd(bytes, 0); next >= 0; next = requestEnd(bytes, end)) {
        end = next;
        count++;
      }
      partial = end < bytes.length ? bytes.subarray(end) : null;
      if (count === 0) return;
      this.#queued.push({ client, count, bytes: bytes.subarray(0, end) });
      this.#schedule();
    });
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => this.#send());
  }

  #send(): void {
    this.#isScheduled = false;
    if (this.#inFlight !== null || this.#queued.length === 0) return;
    const batch = Buffer.concat([Buffer.alloc(LENGTH_BYTES), ...this.#queued.map(({ bytes }) => bytes)]);
    batch.writeUInt32LE(batch.length);
    this.#inFlight = this.#queued;
    this.#queued = [];
    this.#sent++;
    for (const follower of this.#followers) follower.write(batch);
    this.#log.append(batch, () => this.#advance(0, 1));
  }

  #advance(server: number, batches: number): void {
    this.#synced[server] = (this.#synced[server] ?? 0) + batches;
    if (this.#inFlight === null || this.#synced.filter((count) => count >= this.#sent).length < QUORUM)
      return;
    for (const { client, count } of this.#inFlight) client.write('OK 1\r\n'.repeat(count));
    this.#inFlight = null;
    this.#schedule();
  }
}

/** The end of the request at `start`, or -1 if it is incomplete. Its first line ends with the value's length. */
function requestEnd(bytes: Buffer, start: number): number {
  const lineEnd = start < bytes.length ? bytes.indexOf(LF, start) : -1;
  if (lineEnd < 0) return -1;
  const valueBytes = Number(bytes.toString('latin1', bytes.lastIndexOf(SPACE, lineEnd), lineEnd));
  const end = lineEnd + 1 + valueBytes + CRLF_BYTES;
  return end <= bytes.length ? end : -1;
}

/** Opens the client port when both followers have connected. */
function lead(log: Log, peerPort: number, clientPort: number): void {
  const leader = new Leader(log);
  const clients = createServer({ noDelay: true }, (socket) => leader.addClient(socket));
  createServer({ noDelay: true }, (socket) => {
    if (leader.addFollower(socket) === FOLLOWERS)
      clients.listen({ host: HOST, port: clientPort, backlog: 4096 });
  }).listen(peerPort, HOST);
}

const [file = '', peerPort, clientPort] = process.argv.slice(2);
if (clientPort === undefined) follow(new Log(file), Number(peerPort));
else lead(new Log(file), Number(peerPort), Number(clientPort));
