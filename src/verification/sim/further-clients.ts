import { createPrng, type Prng } from '../../base/prng.ts';
import type { WriteOp, WriteOutcome, WriteResult } from '../../server/service/kv-service.ts';
import { callServer, type Ending } from './call-server.ts';
import { CounterLog } from './counter-log.ts';
import { FurtherOperations } from './further-operations.ts';
import { HashChain } from './hash-chain.ts';
import type { Scheduler } from './scheduler.ts';
import type { ClientCluster, ClientServer } from './rpc-server.ts';
import { TwinKeys } from './twin-keys.ts';
import type { WorldOptions } from './world-options.ts';

const COUNTER = 'counter';

type Outcome = Ending<readonly WriteResult[]>;

/** One client: its random generator, and the key that it updates with put-hash. */
interface Actor {
  readonly name: string;
  readonly prng: Prng;
  readonly operations: FurtherOperations;
  chain: HashChain;
  chainKey: string;
  chains: number;
}

/** Clients for operations that the recorded histories do not cover: counters, hash chains, leases and others. */
export class FurtherClients {
  readonly #cluster: ClientCluster;
  readonly #scheduler: Scheduler;
  readonly #world: WorldOptions;
  readonly #counter = new CounterLog();
  readonly #twins = new TwinKeys();
  readonly #actors: readonly Actor[];
  #working = true;
  #pending = 0;
  #wrong: string | null = null;
  readonly counts = { ok: 0, failed: 0, unknown: 0, undecided: 0 };

  constructor(cluster: ClientCluster, scheduler: Scheduler, world: WorldOptions, prng: Prng) {
    this.#cluster = cluster;
    this.#scheduler = scheduler;
    this.#world = world;
    this.#actors = Array.from({ length: world.furtherClients }, (_, at) => {
      const own = createPrng(prng.uint32());
      const name = `f${at}`;
      const chain = new HashChain();
      return {
        name,
        prng: own,
        operations: new FurtherOperations(own),
        chain,
        chainKey: `${name}-0`,
        chains: 0,
      };
    });
    for (const actor of this.#actors) this.#next(actor);
  }

  stop(): void {
    this.#working = false;
  }

  get isIdle(): boolean {
    return this.#pending === 0;
  }

  check(): string | null {
    if (this.#wrong !== null) return this.#wrong;
    const wrong = this.#counter.check(Number(this.#valueOf(COUNTER) || '0'));
    if (wrong !== null) return wrong;
    const machine = this.#cluster.leader()?.open?.machine;
    const apart = machine === undefined ? null : this.#twins.check(machine);
    if (apart !== null) return apart;
    const broken = this.#actors.find(({ chain, chainKey }) => !chain.mayBe(this.#valueOf(chainKey)));
    return broken === undefined
      ? null
      : `the value of ${broken.chainKey} is not the hash of the values written to it`;
  }

  #valueOf(key: string): string {
    const record = this.#cluster.leader()?.open?.machine.get(key);
    return record === undefined ? '' : Buffer.from(record.value).toString('latin1');
  }

  #next(actor: Actor): void {
    if (!this.#working) return;
    const { prng } = actor;
    this.#scheduler.schedule(0.1 + prng.float() * this.#world.thinkMsMax * 2, () => {
      if (!this.#working) return;
      const kind = prng.below(4);
      if (kind === 0) this.#increment(actor);
      else if (kind === 1) this.#putHash(actor);
      else if (kind === 2) this.#writeTwins(actor);
      else this.#operate(actor);
    });
  }

  #increment(actor: Actor): void {
    const by = 1 + actor.prng.below(10);
    const call = this.#counter.called(by, this.#scheduler.nowMs);
    const op = {
      op: 'increment',
      key: COUNTER,
      by: BigInt(by),
      down: false,
      initial: BigInt(by),
      ttlMs: 0,
    } as const;
    this.#send(actor, [op], (outcome) => {
      if (outcome === 'failed') call.failed();
      else if (outcome !== 'unknown') call.ok(Number(textOf(outcome[0])), this.#scheduler.nowMs);
    });
  }

  #putHash(actor: Actor): void {
    if (actor.chain.isTangled) {
      actor.chain = new HashChain();
      actor.chainKey = `${actor.name}-${++actor.chains}`;
    }
    const { chain, chainKey: key } = actor;
    const value = String(actor.prng.below(1_000_000));
    this.#send(actor, [{ op: 'put-hash', key, value: Buffer.from(value) }], (outcome) => {
      if (outcome === 'unknown') chain.unknown(value);
      else if (outcome !== 'failed' && !chain.answered(value, textOf(outcome[0])))
        this.#wrong ??= `${key}: put-hash returned a value that no order of calls can produce`;
    });
  }

  #writeTwins(actor: Actor): void {
    const { op, done } = this.#twins.draw(actor.prng);
    this.#send(actor, [op], (outcome) => {
      if (outcome === 'failed') return;
      const wrong = done(outcome === 'unknown' ? outcome : (outcome[0] as WriteResult));
      if (wrong !== null) this.#wrong ??= wrong;
    });
  }

  #operate(actor: Actor): void {
    this.#send(actor, actor.operations.draw(), (outcome) => {
      if (typeof outcome === 'string') return;
      for (const { lease } of outcome) if (lease !== undefined) actor.operations.granted(lease);
    });
  }

  /** Sends the operations as one request to a random server. Calls `done` once, then schedules the next request. */
  #send(actor: Actor, ops: readonly WriteOp[], done: (outcome: Outcome) => void): void {
    const { prng } = actor;
    const { clientTimeoutMs: timeoutMs, requestTimeoutMs } = this.#world;
    const server = this.#cluster.servers[prng.below(this.#cluster.servers.length)] as ClientServer;
    this.#pending++;
    callServer<readonly WriteResult[]>(
      { scheduler: this.#scheduler, prng, timeoutMs },
      server,
      (process, reply) => {
        const answer = (outcome: WriteOutcome): void => {
          if (outcome.ok) reply(outcome.results.map(copyOf));
          else reply(outcome.error.outcome === 'not-applied' ? 'failed' : 'unknown');
        };
        const { service } = server;
        service?.write(ops, process.clock.monotonicMs() + requestTimeoutMs, answer, service.self);
      },
      (outcome) => {
        this.#pending--;
        this.counts[typeof outcome === 'string' ? outcome : 'ok'] += ops.length;
        done(outcome);
        this.#next(actor);
      },
    );
  }
}

/** Copies a result's value, which belongs to the store and is valid only during the callback. */
const copyOf = (result: WriteResult): WriteResult =>
  result.value === undefined ? result : { ...result, value: Uint8Array.from(result.value) };

const textOf = (result: WriteResult | undefined): string =>
  Buffer.from(result?.value ?? []).toString('latin1');
