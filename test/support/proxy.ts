import { connect, createServer, type AddressInfo, type Server, type Socket } from 'node:net';
import type { Prng } from '#dist/base/prng.js';

/** The faults that a proxy injects. They apply to each chunk that it reads. */
export interface Faults {
  readonly delayMsMax: number;
  /** The probability of resetting the connection, which loses the data in flight. */
  readonly resetChance: number;
  /** The bandwidth of each connection. */
  readonly bytesPerSecond?: number;
  /** A larger chunk blocks its connection until `join`, as a packet above the MTU does. */
  readonly chunkBytesMax?: number;
}

export const RELIABLE: Faults = { delayMsMax: 0, resetChance: 0 };
/** A bad network as seen through TCP: delays, and connections that break in the middle of a message. */
export const UNRELIABLE: Faults = { delayMsMax: 15, resetChance: 0.01 };

/** A TCP proxy for one port, which can stall and reset connections. */
export class Proxy {
  readonly #targetPort: number;
  readonly #prng: Prng;
  readonly #server: Server;
  readonly #pairs = new Set<Pair>();
  #isCut = false;
  faults: Faults = RELIABLE;

  private constructor(targetPort: number, prng: Prng) {
    this.#targetPort = targetPort;
    this.#prng = prng;
    this.#server = createServer({ allowHalfOpen: true }, (socket) => this.#accept(socket));
  }

  static open(targetPort: number, prng: Prng): Promise<Proxy> {
    const proxy = new Proxy(targetPort, prng);
    return new Promise((resolve, reject) => {
      proxy.#server.once('error', reject);
      proxy.#server.listen(0, '127.0.0.1', () => resolve(proxy));
    });
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  /** Blocks both directions but keeps connections open, like an unplugged cable. */
  cut(): void {
    this.#isCut = true;
    for (const pair of this.#pairs) pair.hold();
  }

  /** Unblocks the proxy and forwards the held data. */
  join(): void {
    this.#isCut = false;
    for (const pair of this.#pairs) pair.release();
  }

  close(): void {
    this.#server.close();
    for (const pair of this.#pairs) pair.destroy();
  }

  #accept(client: Socket): void {
    const target = connect({ port: this.#targetPort, host: '127.0.0.1', allowHalfOpen: true });
    const pair = new Pair(client, target, this.#prng, () => this.faults);
    this.#pairs.add(pair);
    client.once('close', () => this.#pairs.delete(pair));
    if (this.#isCut) pair.hold();
  }
}

/** Both directions of a connection. */
class Pair {
  readonly #links: readonly [Link, Link];

  constructor(client: Socket, target: Socket, prng: Prng, faults: () => Faults) {
    const destroy = (): void => {
      client.destroy();
      target.destroy();
    };
    const conditions = { prng, faults, destroy };
    this.#links = [new Link(client, target, conditions), new Link(target, client, conditions)];
  }

  hold(): void {
    for (const link of this.#links) link.hold();
  }

  release(): void {
    for (const link of this.#links) link.release();
  }

  destroy(): void {
    this.#links[0].destroy();
  }
}

interface Conditions {
  readonly prng: Prng;
  readonly faults: () => Faults;
  /** Closes both directions of the connection. */
  readonly destroy: () => void;
}

/**
 * One direction of a connection. Each chunk is forwarded before the next is read, which preserves order and
 * backpressure.
 */
class Link {
  readonly #from: Socket;
  readonly #to: Socket;
  readonly #conditions: Conditions;
  #isHeld = false;
  /** A chunk whose delay ended while the connection was blocked. */
  #waiting: Buffer | null = null;
  /** Whether a chunk is being delayed or written. */
  #isBusy = false;

  constructor(from: Socket, to: Socket, conditions: Conditions) {
    this.#from = from;
    this.#to = to;
    this.#conditions = conditions;
    from.setNoDelay(true);
    from.on('error', conditions.destroy);
    from.on('close', conditions.destroy);
    from.on('end', () => to.end());
    from.on('data', (chunk: Buffer) => this.#take(chunk));
  }

  hold(): void {
    this.#isHeld = true;
    this.#from.pause();
  }

  release(): void {
    this.#isHeld = false;
    const chunk = this.#waiting;
    this.#waiting = null;
    if (chunk !== null) this.#pass(chunk);
    else if (!this.#isBusy) this.#from.resume();
  }

  destroy(): void {
    this.#conditions.destroy();
  }

  #take(chunk: Buffer): void {
    const { prng, faults, destroy } = this.#conditions;
    const { delayMsMax, resetChance, bytesPerSecond = Infinity, chunkBytesMax = Infinity } = faults();
    if (prng.chance(resetChance)) return destroy();
    this.#isBusy = true;
    this.#from.pause();
    if (chunk.length > chunkBytesMax) this.hold();
    const transferMs = (1_000 * chunk.length) / bytesPerSecond;
    if (delayMsMax + transferMs === 0) this.#pass(chunk);
    else setTimeout(() => this.#pass(chunk), transferMs + prng.float() * delayMsMax);
  }

  #pass(chunk: Buffer): void {
    if (this.#isHeld) {
      this.#waiting = chunk;
      return;
    }
    this.#to.write(chunk, () => {
      this.#isBusy = false;
      if (!this.#isHeld) this.#from.resume();
    });
  }
}
