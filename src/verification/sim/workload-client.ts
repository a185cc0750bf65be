import type { Prng } from '../../base/prng.ts';
import { drawInvocation, isRead, modelNames, type Invocation } from '../linearizability/index.ts';
import type { Planned, RequestDone, RequestOptions, WorkloadServer } from './workload-request.ts';
import type { WorldOptions } from './world-options.ts';

/** The longest TTL that a client gives a key. */
export const TTL_MS_MAX = 2_000;

/** Delivers client requests to the servers. */
interface Sender {
  readonly servers: readonly WorkloadServer[];
  send(options: RequestOptions, done: RequestDone): void;
}

/** One client, which sends one request at a time, mostly to the same server. */
export class Client {
  readonly #name: string;
  readonly #prng: Prng;
  readonly #world: WorldOptions;
  readonly #sender: Sender;
  #server = 0;
  #values = 0;
  #failed = false;
  /** The last version that this client saw of each key. */
  readonly #versions = new Map<string, number>();

  constructor(name: string, prng: Prng, world: WorldOptions, sender: Sender) {
    this.#name = name;
    this.#prng = prng;
    this.#world = world;
    this.#sender = sender;
    this.#server = this.#anyServer();
  }

  /** Picks one of the bootstrap servers at random, or any machine if servers can move to second machines. */
  #anyServer(): number {
    const { servers, hasSecondMachines } = this.#world;
    return this.#prng.below(hasSecondMachines ? this.#sender.servers.length : servers);
  }

  /** Returns the pause before the next request, which is longer after a failure. */
  waitMs(): number {
    const thinkMs = 0.1 + this.#prng.float() * this.#world.thinkMsMax;
    return this.#failed ? thinkMs + 20 * this.#prng.float() : thinkMs;
  }

  operate(done: () => void): void {
    const prng = this.#prng;
    const server = this.#sender.servers[this.#server] as WorkloadServer;
    const delayMs = (): number => 0.05 + prng.float();
    const first = this.#plan();
    const planned = [first];
    const reads = isRead(first.invocation.kind);
    while (prng.chance(0.15)) {
      const next = this.#plan();
      if (isRead(next.invocation.kind) === reads) planned.push(next);
    }
    this.#sender.send({ client: this.#name, server, planned, delayMs }, (ok, results) => {
      results.forEach((result, i) => {
        const key = planned[i]?.invocation.key;
        if (result !== 'fail' && result.version !== undefined && key !== undefined)
          this.#versions.set(key, result.version);
      });
      this.#failed = !ok;
      if (!ok || prng.chance(0.02)) this.#server = this.#anyServer();
      done();
    });
  }

  #plan(): Planned {
    const prng = this.#prng;
    const model = modelNames[prng.below(modelNames.length)] ?? 'register';
    const key = `${model}-${prng.below(this.#world.keysPerModel)}`;
    const reads = prng.chance(0.4);
    switch (model) {
      case 'register':
        return {
          model,
          invocation: reads ? { kind: 'get', key } : { kind: 'put', key, value: this.#value() },
        };
      case 'append':
        return {
          model,
          invocation: reads ? { kind: 'get', key } : { kind: 'append', key, value: this.#token() },
        };
      case 'versioned':
        // A separate set of keys also gets read-modify-write operations.
        if (prng.chance(0.5)) return this.#counted(`record-${prng.below(this.#world.keysPerModel)}`, reads);
        return { model, invocation: reads ? { kind: 'getm', key } : this.#versioned(key) };
    }
  }

  #counted(key: string, reads: boolean): Planned {
    const prng = this.#prng;
    const isUpdate = prng.chance(0.8);
    const invocation = reads
      ? ({ kind: 'getm', key } as const)
      : isUpdate
        ? this.#update(key)
        : this.#versioned(key);
    return { model: 'versioned', invocation };
  }

  #update(key: string): Invocation {
    const prng = this.#prng;
    const asked = drawInvocation(prng, {
      seen: this.#versions.get(key),
      value: () => this.#token(),
      number: () => String(prng.below(100)),
      ttlMs: () => (prng.chance(0.5) ? 0 : 1 + prng.below(TTL_MS_MAX)),
    });
    return { key, ...asked };
  }

  #versioned(key: string): Invocation {
    const prng = this.#prng;
    const value = this.#value();
    const ttl = prng.chance(0.3) ? { ttlMs: 1 + prng.below(TTL_MS_MAX) } : {};
    const version = this.#versions.get(key);
    if (prng.chance(0.15)) return { kind: 'delete', key };
    if (version !== undefined && prng.chance(0.5)) return { kind: 'cas', key, value, version, ...ttl };
    const when = prng.chance(0.2) ? 'absent' : prng.chance(0.2) ? 'present' : 'always';
    return { kind: 'set', key, value, when, ...ttl };
  }

  #token(): string {
    return `${this.#name}.${++this.#values};`;
  }

  #value(): string {
    return this.#token() + 'x'.repeat(this.#prng.below(this.#world.valueBytesMax));
  }
}
