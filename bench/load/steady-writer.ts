import { connect, type ClientHttp2Session } from 'node:http2';
import { ClientCall, clientMethod } from '#dist/server/protocols/etcd/wire/client-call.js';

const PUT = clientMethod('etcdserverpb.KV', 'Put');
const EVERY_MS = 20;
/** Larger than an Ethernet packet. */
const VALUE = Buffer.alloc(2_000);

/** Times are from `performance.now()`. */
export interface Write {
  readonly sentMs: number;
  /** Infinity unless the write has succeeded. */
  acknowledgedMs: number;
  hasFailed: boolean;
  /** The term or view in the response. */
  term: number;
}

/** Writes through etcd's API at a low, fixed rate, to each port in turn, and records every write. It has no timeouts or retries. */
export class SteadyWriter {
  readonly #writes: Write[] = [];
  readonly #sessions: readonly ClientHttp2Session[];
  readonly #timer = setInterval(() => this.#write(), EVERY_MS);

  constructor(ports: readonly number[]) {
    this.#sessions = ports.map((port) => connect(`http://127.0.0.1:${port}`).on('error', () => undefined));
  }

  sentSince(sinceMs: number): Write[] {
    return this.#writes.filter(({ sentMs }) => sentMs >= sinceMs);
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    for (const session of this.#sessions) session.destroy();
  }

  #write(): void {
    const session = this.#sessions[this.#writes.length % this.#sessions.length] as ClientHttp2Session;
    const hasFailed = session.closed || session.destroyed;
    const write: Write = { sentMs: performance.now(), acknowledgedMs: Infinity, hasFailed, term: 0 };
    this.#writes.push(write);
    if (hasFailed) return;
    const call = new ClientCall(session, PUT, {});
    call.stream.on('data', (bytes: Buffer) => {
      for (const response of call.read(bytes)) write.term = response?.header?.raft_term ?? 0;
    });
    call.stream.on('close', () => {
      if (call.status?.code === 0) write.acknowledgedMs = performance.now();
      else write.hasFailed = true;
    });
    call.send({ key: 'steady', value: VALUE });
    call.stream.end();
  }
}
