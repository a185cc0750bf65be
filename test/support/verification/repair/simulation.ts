/**
 * Damages one server after the other in a cluster of three, at every moment and in both roles, while a client writes and reads. Each time:
 *
 * - The server repairs itself, names the damage, and keeps one damaged copy. No other server is repaired.
 * - Writes pause only for a failover, and every read sees the last acknowledged write.
 * - All servers end with the same state, which has every acknowledged write.
 */
import { messageOf } from '#dist/common/errors.js';
import { parseConfig, type ClusterConfig } from '#dist/server/config/config.js';
import { replacedIn } from '#dist/server/members/rebuild.js';
import { SimFailure } from '#dist/verification/sim/failure.js';
import { DIRECTORY } from '../joiner/redis-files.ts';
import { LOG_PORT, OPTIONS } from '../joiner/server.ts';
import { World } from '../joiner/world.ts';
import { MARK, MARKED_KEY, type Damage, type Moment } from './damage.ts';
import { SimulatedMonitor, SimulatedServer } from './members.ts';

export const ENGINES = ['raft', 'primary-backup'] as const;
type Engine = (typeof ENGINES)[number];

const REQUEST_EVERY_MS = 200;
const REQUEST_MS_MAX = 2_000;
const FAILOVER_MS_MAX = 5_000;
const REPAIR_MS_MAX = 20_000;
const TRANSCRIPT_LINES = 60;

function configOf(engine: Engine): ClusterConfig {
  const servers = [0, 1, 2].map((Id) => ({ Id, Hostname: `server-${Id}`, ClientPort: 1, LogPort: LOG_PORT }));
  const monitors = [{ Id: 0, Hostname: 'monitor', Port: LOG_PORT }];
  const fields = { path: DIRECTORY, engine, servers, scrubIntervalMs: 1_000 };
  const config = parseConfig(
    JSON.stringify({ ...fields, ...(engine !== 'raft' && { monitors }) }),
    'config.json',
  );
  // A compaction could remove the damage before a scrub finds it.
  return {
    ...config,
    replica: { ...OPTIONS, logBytesMax: config.replica.logBytesMax },
    segmentBytes: 16_384,
  };
}

class Run {
  readonly #world: World;
  readonly #servers: readonly SimulatedServer[];
  readonly #monitor: SimulatedMonitor | null;
  readonly #acknowledged: string[] = [];
  #acknowledgedMs = 0;
  #writes = 0;
  /** Busy servers compare their state hashes only at every 512th entry, so the client pauses for a comparison. */
  #isIdle = false;

  constructor(world: World, engine: Engine) {
    const config = configOf(engine);
    this.#world = world;
    this.#servers = config.servers.map(({ id }) => new SimulatedServer(world, config, id));
    this.#monitor = engine === 'raft' ? null : new SimulatedMonitor(world, config, 'monitor');
  }

  async play(damage: Damage): Promise<void> {
    const world = this.#world;
    this.#monitor?.start();
    for (const server of this.#servers) server.start();
    await this.#until('the cluster does not form', () => this.#isWhole());
    this.#acknowledgedMs = world.scheduler.nowMs;
    this.#sendRequests();
    const cases = damage.moments.flatMap((moment) => [true, false].map((isLeader) => ({ moment, isLeader })));
    for (const { moment, isLeader } of world.shuffled(cases)) {
      this.#isIdle = false;
      await this.#mustWrite(MARKED_KEY, MARK);
      // Damage in the last record of a log looks like a torn write.
      await this.#mustWrite('later', '');
      await world.pass(500 + world.prng.below(1_000));
      const { id, voters } = this.#servers.find(({ id, status }) => status?.leaderId === id)!.status!;
      const victim = this.#servers[isLeader ? id : world.pick(voters.filter((each) => each !== id))]!;
      world.log(victim, `==== ${damage.name}: ${isLeader ? 'leader' : 'follower'}, ${moment}`);
      await this.#inject(damage, victim, moment);
      await this.#mustWrite(MARKED_KEY, 'replaced');
      this.#isIdle = damage.needsComparison === true;
      await this.#checkRepair(damage, victim);
    }
  }

  async #inject({ inject }: Damage, victim: SimulatedServer, moment: Moment): Promise<void> {
    const world = this.#world;
    if (moment === 'running') return inject(victim, world.prng);
    if (moment === 'stopped') await victim.stop();
    else victim.kill(moment === 'killed' ? 'signal' : 'power');
    inject(victim, world.prng);
    await world.pass(world.prng.below(world.pick([50, 2_000])));
    victim.start();
  }

  async #checkRepair({ reported }: Damage, victim: SimulatedServer): Promise<void> {
    const hasRepair = (server: SimulatedServer): boolean =>
      server.disk.peek().exists(server.path('repairs.json'));
    await this.#until('the damaged server is not repaired', () => hasRepair(victim));
    await this.#until('the repaired server does not return', () => this.#isWhole());
    const description = victim.status?.integrity?.lastRepair?.damage ?? '';
    if (!reported.test(description)) throw new SimFailure(`the repair names other damage: ${description}`);
    const vfs = victim.disk.peek();
    const copies = replacedIn(victim.path(), vfs).length;
    if (copies !== 1) throw new SimFailure(`the server keeps ${copies} damaged copies`);
    // This resets the limit on repairs.
    vfs.remove(victim.path('repairs.json'));
    vfs.syncDirectory(victim.path());
    await this.#mustWrite('repaired', '');
    this.#isIdle = true;
    const repairedAt = victim.status?.lastApplied ?? Infinity;
    await this.#until('the servers do not scrub, or do not confirm one state', () =>
      this.#servers.every(({ status }) => {
        const { lastScrubAt = null, confirmedIndex = 0 } = status?.integrity ?? {};
        return lastScrubAt !== null && confirmedIndex >= repairedAt;
      }),
    );
    if (this.#servers.some(hasRepair)) throw new SimFailure('a sound server is repaired');
    const keys = [...this.#acknowledged];
    await this.#until('an acknowledged write is lost', () =>
      this.#servers.every(({ server }) => keys.every((key) => server?.parts.machine.get(key) !== undefined)),
    );
  }

  #isWhole(): boolean {
    const all = this.#servers.map(({ status }) => status);
    const leader = all.find((status) => status !== null && status.leaderId === status.id);
    return (
      this.#monitor?.isInSync !== false &&
      all.every(
        (status) =>
          status !== null &&
          status.leaderId === leader?.id &&
          status.lastApplied >= leader.commitIndex &&
          `${status.waiting}${status.upgrade}${status.integrity?.damage}` === '' &&
          status.learners.length === (this.#monitor === null ? 0 : 1),
      )
    );
  }

  async #until(failure: string, condition: () => boolean): Promise<void> {
    if (!(await this.#world.until(condition, REPAIR_MS_MAX, 170))) throw new SimFailure(failure);
  }

  #sendRequests(): void {
    const world = this.#world;
    const { scheduler } = world;
    scheduler.schedule(2 * REQUEST_EVERY_MS * world.prng.float(), () => this.#sendRequests());
    if (this.#isIdle) return void (this.#acknowledgedMs = scheduler.nowMs);
    if (scheduler.nowMs - this.#acknowledgedMs > FAILOVER_MS_MAX)
      world.fail(new SimFailure('writes pause for longer than a failover'));
    const key = `${this.#writes++}`;
    this.#write(key, key, () => {
      this.#acknowledged.push(key);
      this.#acknowledgedMs = scheduler.nowMs;
    });
    this.#read(world.pick(this.#servers));
  }

  async #mustWrite(key: string, value: string): Promise<void> {
    let isAcknowledged = false;
    await this.#until('a write is not acknowledged', () => {
      if (!isAcknowledged) this.#write(key, value, () => (isAcknowledged = true));
      return isAcknowledged;
    });
  }

  #write(key: string, value: string, onAcknowledged: () => void): void {
    const { server } = this.#world.pick(this.#servers);
    if (server === null) return;
    const { service, clock } = server.context;
    service.write(
      [{ op: 'set', key, value: Buffer.from(value), flags: 0, ttlMs: 0, when: 'always' }],
      clock.monotonicMs() + REQUEST_MS_MAX,
      (outcome) => outcome.ok && outcome.results[0]?.status === 'ok' && onAcknowledged(),
      service.gate.principal({ address: '127.0.0.1', certificate: null }),
    );
  }

  #read({ name, server }: SimulatedServer): void {
    const key = this.#acknowledged.at(-1);
    if (server === null || key === undefined) return;
    const { replica, machine } = server.parts;
    replica.readBarrier(server.context.clock.monotonicMs() + REQUEST_MS_MAX, ({ ok }) => {
      if (ok && machine.get(key) === undefined)
        this.#world.fail(new SimFailure(`${name} serves a read without write ${key}`));
    });
  }
}

/** Rejects with the failure and the end of the transcript. Otherwise, returns the transcript. */
export async function simulateRepairs(seed: number, engine: Engine, damage: Damage): Promise<string[]> {
  const world = new World(seed);
  // A run never leaves the event loop's current turn.
  await new Promise((resolve) => setImmediate(resolve));
  try {
    await new Run(world, engine).play(damage);
    return world.transcript;
  } catch (error) {
    const lines = [`seed ${seed}: ${messageOf(error)}`, ...world.transcript.slice(-TRANSCRIPT_LINES)];
    throw new Error(lines.join('\n'), { cause: error });
  }
}
