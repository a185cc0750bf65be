import { LockKeeper } from '../../../client/lock-keeper.ts';
import { prefixEnd } from '../../../api/transaction.ts';
import type { Stage } from './stage.ts';
import { TypedClients, type TypedClient } from './typed-clients.ts';

export interface LockHoldersOptions {
  readonly clients: number;
  readonly ttlMs: number;
  /** Whether writes carry the lock's fencing token. */
  readonly fenced: boolean;
}

const LOCK = 'lock';
const JOURNAL = 'journal/';
const WRITES_MAX = 4;
const WRITE_MS_MAX = 5_000;

/** One client process that competes for the lock. */
interface Contender {
  readonly client: TypedClient;
  keeper: LockKeeper | null;
}

/**
 * Clients that pass one lock around. The holder writes a few times and releases it. Holders are also killed
 * and paused, and a paused one resumes writing without knowing whether it still has the lock.
 */
export class LockHolders {
  /** The fencing token of each acquisition, in the order in which holders learned them. */
  readonly tokens: number[] = [];
  /** Counts of writes rejected by the fence, locks reported as lost, and writes sent without holding the lock. */
  readonly seen = { fenced: 0, lost: 0, stale: 0 };
  readonly #stage: Stage;
  readonly #options: LockHoldersOptions;
  readonly #clients: TypedClients;
  readonly #contenders: (Contender | null)[] = [];
  #isOver = false;

  constructor(stage: Stage, options: LockHoldersOptions) {
    this.#stage = stage;
    this.#options = options;
    this.#clients = new TypedClients(stage);
    for (let slot = 0; slot < options.clients; slot++) this.#start(slot);
  }

  /** The index of the client that believes it holds the lock, or -1. */
  get holder(): number {
    return this.#contenders.findIndex((contender) => contender?.keeper?.isHeld === true);
  }

  /** Kills the client at this index and starts a replacement. */
  kill(slot: number): void {
    this.#contenders[slot]?.client.process.crash();
    this.#start(slot);
  }

  pause(slot: number, durationMs: number): void {
    this.#contenders[slot]?.client.process.pause(durationMs);
  }

  stop(): void {
    this.#isOver = true;
    for (const contender of this.#contenders) contender?.client.process.crash();
  }

  /**
   * Checks in a server's state that every accepted write came from the lock's holder at the time: in version
   * order, no token may follow a newer one.
   */
  check(): void {
    const [server] = this.#stage.servers;
    const entries = server?.open?.machine.range({
      start: JOURNAL,
      end: prefixEnd(JOURNAL),
      limit: Infinity,
      bytesMax: Infinity,
    }).entries;
    this.#stage.expect(entries !== undefined && entries.length > 0, 'something was written under the lock');
    const written = (entries ?? []).map(({ key, record }) => ({
      token: Number(key.slice(JOURNAL.length).split('/')[0]),
      version: record.version,
    }));
    const acquired = this.tokens.map((token) => ({ token, version: token }));
    const all = [...written, ...acquired].toSorted((a, b) => a.version - b.version);
    let newest = 0;
    for (const { token, version } of all) {
      this.#stage.expect(
        token >= newest,
        `write ${version} under token ${token} comes after token ${newest}`,
      );
      newest = token;
    }
  }

  #start(slot: number): void {
    const client = this.#clients.open(() => this.#acquire(contender));
    const contender: Contender = { client, keeper: null };
    this.#contenders[slot] = contender;
  }

  #acquire(contender: Contender): void {
    if (this.#isOver) return;
    const { core, process } = contender.client;
    const keeper = new LockKeeper({
      core,
      clock: process.clock,
      key: LOCK,
      value: Buffer.from('held'),
      ttlMs: this.#options.ttlMs,
      deadlineMs: Infinity,
      onLost: () => this.seen.lost++,
    });
    contender.keeper = keeper;
    keeper.acquire((outcome) => {
      if (!outcome.ok) return void process.after(100, () => this.#acquire(contender));
      this.tokens.push(outcome.value);
      const holders = this.#contenders.filter((other) => other?.keeper?.isHeld === true);
      this.#stage.expect(
        holders.length <= 1,
        'no two clients believe that they hold the lock at the same time',
      );
      this.#write(contender, keeper, 1 + this.#stage.prng.below(WRITES_MAX));
    });
  }

  /** Writes `left` times with random pauses, then releases the lock. */
  #write(contender: Contender, keeper: LockKeeper, left: number): void {
    const { core, process } = contender.client;
    const { prng } = this.#stage;
    const { clock } = process;
    if (left === 0) {
      keeper.release(clock.monotonicMs() + WRITE_MS_MAX, () => {
        process.after(prng.float() * 20, () => this.#acquire(contender));
      });
      return;
    }
    const { token } = keeper;
    if (!keeper.isHeld) this.seen.stale++;
    const key = `${JOURNAL}${token}/${left}`;
    const op = { op: 'set', key, value: Buffer.from('x'), flags: 0, ttlMs: 0, when: 'always' } as const;
    const fence = this.#options.fenced ? { lock: LOCK, token } : null;
    const request = { ops: [op], atomic: false, fence, deadlineMs: clock.monotonicMs() + WRITE_MS_MAX };
    core.write(request, (outcome) => {
      const isFenced = outcome.ok && outcome.value[0]?.status === 'fenced';
      if (isFenced) this.seen.fenced++;
      process.after(prng.float() * 5, () => this.#write(contender, keeper, isFenced ? 0 : left - 1));
    });
  }
}
