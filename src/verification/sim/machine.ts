import { AssertionError } from '../../base/assert.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { OLDEST_RELEASE, RELEASE } from '../../common/releases.ts';
import type { HistoryLimits } from '../../state/history/history.ts';
import type { KvOptions } from '../../state/options.ts';
import type { Logger } from '../../base/logger.ts';
import { createPrng, type Prng } from '../../base/prng.ts';
import type { Clock } from '../../base/clock.ts';
import type { PeerMessage } from '../../replication/net/transport.ts';
import type { DurableState } from '../invariants/raft-node.ts';
import { NO_MEMBER } from '../../replication/raft/types.ts';
import type { Position, Store } from '../../storage/store/store.ts';
import { openSimStore } from './store/backend.ts';
import type { Vfs } from '../../storage/wal/vfs.ts';
import type { Wal } from '../../storage/wal/wal-types.ts';
import { SimFailure } from './failure.ts';
import { isByDiskFault, SimDisk, type CrashChoices } from './disk.ts';
import type { SimNetwork, SimTransport } from './network.ts';
import { SimProcess, type ClockSkew } from './process.ts';
import type { Scheduling } from './scheduler.ts';
import type { WorldOptions } from './world-options.ts';

/** Thrown to abort the current event when a process crashes in the middle of it. */
class Crashed extends Error {}

/** The parts of a server that its machine needs access to. */
export interface OpenParts {
  readonly replica: { readonly isLeader: boolean; stop(): void };
  readonly wal: Wal;
  readonly store: Store;
}

/** The events that a machine reports to the simulation. */
export interface MachineEvents<Machine> {
  /** Called after every event in the machine's process. */
  observe(machine: Machine): void;
  started(machine: Machine): void;
  /** The process has exited. `ownAccord` is false if the caller that stopped the process will also restart it. */
  ended(machine: Machine, reason: string, ownAccord: boolean): void;
  sent(machine: Machine, message: PeerMessage): void;
  /** The state machine has advanced to `position`. */
  advanced(machine: Machine, position: Position): void;
  /** Reports a failure that no injected fault explains. */
  fail(message: string, cause?: unknown): never;
  log(machine: Machine, text: string): void;
}

/** The simulation options that a machine uses. */
export type MachineWorld = Pick<
  WorldOptions,
  'clockDrift' | 'crashPointChance' | 'disk' | 'replica' | 'segmentBytes' | 'checkpointBytes' | 'sessionTtlMs'
> &
  Partial<
    Pick<
      WorldOptions,
      | 'requestTimeoutMs'
      | 'sessionsMax'
      | 'changeLogBytesMax'
      | 'mixesReleases'
      | 'reportsMemory'
      | 'diskBytes'
    >
  > & {
    /** Replaces the simulation's small key-value limits. Omitted limits have their production values. */
    readonly kvLimits?: Partial<KvOptions>;
    /** Replaces the simulation's small history limits. */
    readonly historyLimits?: HistoryLimits;
  };

export interface MachineOptions<Machine> {
  readonly serverId: number;
  /** The machine's ID in network partitions. Defaults to the server ID. */
  readonly machine?: number;
  readonly world: MachineWorld;
  readonly scheduler: Scheduling;
  readonly network: SimNetwork;
  readonly prng: Prng;
  readonly events: MachineEvents<Machine>;
}

/** The dependencies that a machine provides to a starting process. */
export interface Surroundings {
  readonly vfs: Vfs;
  readonly clock: Clock;
  readonly transport: SimTransport;
  readonly prng: Prng;
  readonly logger: Logger;
  /** The newest format release that the process's build supports. */
  readonly release: number;
  readonly openStore: (folder: string) => Store;
  readonly onFatal: (error: Error) => void;
}

/** One run of a process. */
interface Run<Open> {
  /** The newest format release that the process's build supports. */
  release: number;
  readonly process: SimProcess;
  stopping: boolean;
  open: Open | null;
}

/** A simulated machine: a persistent disk, and a succession of processes that run production code. */
export abstract class SimMachine<Open extends OpenParts> {
  readonly id: number;
  readonly disk: SimDisk;
  readonly skew: ClockSkew;
  readonly #machine: MachineOptions<this>;
  #run: Run<Open> | null = null;
  /** Each start picks a build between this release and the newest one. */
  #oldestRelease: number;
  /** Callbacks that run when the process exits, to break client connections. */
  readonly #onEnd = new Set<() => void>();
  /** Whether processes can crash in the middle of blocking disk operations. */
  crashPointsOn = true;
  /** The error message, if the server refused to run because its data is damaged. */
  refusal: string | null = null;
  /** The state that was durable when the last process ended. It must survive a restart. */
  promised: DurableState = { term: 0, votedFor: NO_MEMBER, lastIndex: 0 };

  protected constructor(options: MachineOptions<SimMachine<Open>>) {
    const { serverId, machine = serverId, prng, world } = options;
    this.id = machine;
    this.#machine = options;
    this.#oldestRelease = world.mixesReleases === true ? OLDEST_RELEASE : RELEASE;
    const drift = (prng.float() * 2 - 1) * world.clockDrift;
    this.skew = { rate: 1 + drift, wallOffsetMs: prng.below(1_000_000) };
    this.disk = new SimDisk({
      prng: createPrng(prng.uint32()),
      schedule: (delayMs, callback) => this.#run?.process.after(delayMs, callback),
      faults: world.disk,
      capacityBytes: world.diskBytes ?? Infinity,
    });
    this.disk.onBlockingChange = () => {
      if (this.crashPointsOn && prng.chance(world.crashPointChance)) this.#crashHere();
    };
  }

  /** Opens the server's components. `begin` is called right afterwards. */
  protected abstract opened(surroundings: Surroundings, process: SimProcess): Open;

  /** Starts the components that `opened` returned. */
  protected abstract begin(open: Open): void;

  /** Whether an injected fault explains this fatal error. If so, the machine refuses to run from then on. */
  protected excuses(_code: unknown, _wasOpen: boolean): boolean {
    return false;
  }

  get process(): SimProcess | null {
    return this.#run?.process ?? null;
  }

  get isUp(): boolean {
    return this.#run !== null;
  }

  get isStopping(): boolean {
    return this.#run?.stopping === true;
  }

  /** Whether this server believes that it is the leader or the primary. */
  get leads(): boolean {
    return !this.isStopping && this.open?.replica.isLeader === true;
  }

  get open(): Open | null {
    return this.#run?.open ?? null;
  }

  /** The state that is durable now, and that outgoing messages may therefore rely on. */
  get durable(): DurableState {
    const open = this.open;
    return open === null ? this.promised : durableOf(open, open.wal.synced.lastIndex);
  }

  /** Starts a process on the disk, unless one is already running. */
  start(): void {
    if (this.#run !== null || this.refusal !== null) return;
    const { scheduler } = this.#machine;
    const process = new SimProcess(scheduler, this.skew, (callback) => this.#perform(process, callback));
    const run: Run<Open> = { release: RELEASE, process, stopping: false, open: null };
    this.#run = run;
    this.#perform(process, () => this.#open(run));
  }

  /** Switches to the newest build, now and for all later starts. */
  upgrade(): void {
    this.#oldestRelease = RELEASE;
    if (this.#run === null || this.#run.release === RELEASE) return;
    this.crash();
    this.start();
  }

  /** Kills the process; the page cache survives. */
  crash(): void {
    if (this.#run === null) return;
    this.disk.crashProcess();
    this.#end('crash', false);
  }

  /** Simulates a power loss: unsynced data may be lost. */
  losePower(choices: CrashChoices = {}): void {
    this.disk.losePower(choices);
    this.#end('power loss', false);
  }

  /** Shuts down gracefully, as on a signal: finishes work in progress and closes everything. */
  stop(): void {
    const run = this.#run;
    if (run?.open == null || run.stopping) return;
    run.stopping = true;
    const { replica, wal, store } = run.open;
    this.#perform(run.process, () => {
      replica.stop();
      wal.close(() => {
        store.close(() => {
          if (this.#run === run) this.#end('stop', true);
        });
      });
    });
  }

  /** Runs the callback immediately in the machine's process, if there is one. */
  run(callback: () => void): void {
    if (this.#run !== null) this.#perform(this.#run.process, callback);
  }

  /** Calls back once when the process exits. Returns a function that cancels the callback. */
  onEnd(callback: () => void): () => void {
    this.#onEnd.add(callback);
    return () => this.#onEnd.delete(callback);
  }

  /** Called just before the process exits. */
  protected ending(): void {
    const open = this.open;
    // A write that replaces entries may be only partly on disk.
    if (open !== null)
      this.promised = durableOf(open, Math.min(open.wal.synced.lastIndex, open.wal.durableIndex));
  }

  #perform(process: SimProcess, callback: () => void): void {
    try {
      callback();
    } catch (error) {
      if (process.alive) this.#thrown(error);
      return;
    }
    if (process.alive) this.#machine.events.observe(this);
  }

  #crashHere(): void {
    if (this.#run === null) return;
    this.disk.losePower();
    this.#end('power loss during a blocking disk operation', true);
    throw new Crashed();
  }

  #end(reason: string, ownAccord: boolean): void {
    const run = this.#run;
    if (run === null) return;
    this.ending();
    run.process.crash();
    this.#run = null;
    this.#machine.network.detach(this.id, this.#machine.serverId);
    const callbacks = [...this.#onEnd];
    this.#onEnd.clear();
    for (const callback of callbacks) callback();
    this.#machine.events.ended(this, reason, ownAccord);
  }

  /** Handles an uncaught error, which would also end a real process. */
  #thrown(error: unknown): void {
    if (error instanceof SimFailure) throw error;
    if (error instanceof AssertionError || !(error instanceof Error) || !('code' in error)) {
      this.#machine.events.fail(`server ${this.id} threw an unexpected error: ${messageOf(error)}`, error);
    }
    this.#fatal(error);
  }

  #fatal(error: Error): void {
    const run = this.#run;
    if (run === null) return;
    const code: unknown = 'code' in error ? error.code : undefined;
    if (this.excuses(code, run.open !== null)) {
      this.refusal = error.message;
    } else if (code === 'UNSUPPORTED_VERSION' && run.release < RELEASE) {
      this.#oldestRelease = run.release + 1;
    } else if (!isByDiskFault(error)) {
      this.#machine.events.fail(
        `server ${this.id} died although no fault was injected: ${error.message}`,
        error,
      );
    }
    this.disk.crashProcess();
    this.#end(`fatal: ${error.message}`, true);
  }

  #open(run: Run<Open>): void {
    const { network, serverId, world, prng, events } = this.#machine;
    const { process } = run;
    const vfs = this.disk.mount();
    const seed = prng.uint32();
    const transport = network.attach(this.id, serverId, process);
    transport.onSend = (message) => events.sent(this, message);
    const surroundings: Omit<Surroundings, 'release'> = {
      vfs,
      clock: process.clock,
      transport,
      prng: createPrng(seed),
      logger: this.#logger(),
      openStore: (folder) => {
        const { checkpointBytes } = world;
        const own = { vfs, clock: process.clock, prng: createPrng(seed + 2 ** 32) };
        const disk = world.diskBytes === undefined ? undefined : this.disk;
        const store = openSimStore(folder, { ...own, checkpointBytes, disk });
        const advance = store.advance.bind(store);
        store.advance = (position) => {
          advance(position);
          events.advanced(this, position);
        };
        return store;
      },
      onFatal: (error) => {
        if (process.alive) this.#fatal(error);
      },
    };
    // The oldest release is the most likely one, so that clusters store data at that release before they upgrade.
    run.release = this.#oldestRelease;
    while (run.release < RELEASE && !prng.chance(0.5)) run.release++;
    run.open = this.#openProgram(run, surroundings);
    events.started(this);
    this.begin(run.open);
  }

  #openProgram(run: Run<Open>, surroundings: Omit<Surroundings, 'release'>): Open {
    try {
      return this.opened({ ...surroundings, release: run.release }, run.process);
    } catch (error) {
      if (!(error instanceof KvraftError) || error.code !== 'UNSUPPORTED_VERSION') throw error;
      if (run.release === RELEASE) throw error;
      // The build refused the directory without changing it, so the operator tries the next version.
      run.release++;
      return this.#openProgram(run, surroundings);
    }
  }

  #logger(): Logger {
    const say = (fields: object, message: string): void =>
      this.#machine.events.log(this, `${message} ${JSON.stringify(fields)}`);
    return { debug: () => undefined, info: say, warn: say, error: say };
  }
}

function durableOf({ wal, store }: OpenParts, lastIndex: number): DurableState {
  const { term, votedFor } = wal.synced.hardState;
  return { term, votedFor, lastIndex: Math.max(lastIndex, store.durablePosition.index) };
}
