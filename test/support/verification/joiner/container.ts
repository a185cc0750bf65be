/** A container of `redis-server` and its volume. Its process runs the steps of `serve-redis.ts` and `server-run.ts`. */
import type { Logger } from '#dist/base/logger.js';
import { createPrng, type Prng } from '#dist/base/prng.js';
import { FailureLog } from '#dist/common/failure-log.js';
import { RELEASE } from '#dist/common/releases.js';
import { randomHex } from '#dist/replication/replica/members/identity.js';
import type { Contact, ReplicaConfig, ReplicaNetwork } from '#dist/server/members/replicaof/local-member.js';
import { prepareVolume, recordDiscard } from '#dist/server/members/replicaof/member-record.js';
import { parseRequest } from '#dist/server/members/replicaof/messages.js';
import { ReplicaSource } from '#dist/server/members/replicaof/replica-source.js';
import { replicaWait } from '#dist/server/members/replicaof/replica-wait.js';
import { SimDisk } from '#dist/verification/sim/disk.js';
import { SimProcess } from '#dist/verification/sim/process.js';
import type { Scheduler } from '#dist/verification/sim/scheduler.js';
import type { Machine, Network } from './network.ts';
import { askPeer, Server, type Host, type ServerSetup } from './server.ts';
import { SimVolume } from './volume.ts';

const PORT = 6379;
/** Replaces `ROLLOUT_MS`, which would only make a run longer. */
export const ROLLOUT_MS = 15_000;
/** The longest time from the admission of a command to its proposal. A stop waits for it. */
export const QUEUE_MS_MAX = 20;

/** The settings that all containers of a deployment have. */
export interface Settings {
  /** Whether the servers announce their names. */
  readonly hasNames: boolean;
  /** Whether the primary has a setting such as `masterauth`. */
  readonly hasSign: boolean;
  /** Whether it has `KVRAFT_REPLICAS`. */
  readonly hasCount: boolean;
  readonly replicasMin: number;
  readonly isCache: boolean;
}

export interface Deployment {
  readonly name: string;
  readonly settings: Settings;
  /** The first one is the primary. */
  readonly containers: Container[];
}

/** What the simulation provides to a container, and learns from it. */
export interface Surroundings {
  readonly scheduler: Scheduler;
  readonly network: Network;
  readonly prng: Prng;
  /** The probability of a power loss at each blocking change of a disk. */
  readonly crashChance: number;
  log(container: Container, text: string): void;
  fail(error: unknown): void;
  onOpened(container: Container): void;
  /** The server is about to close its state. */
  onClosing(container: Container): void;
  onCrash(container: Container): void;
  onPowerLoss(): void;
  onGiveUp(container: Container): void;
  /** The server has recovered without a command. */
  onHealed(container: Container): void;
  /** Another server is about to invite this one. */
  onClaim(container: Container): void;
}

/** The bytes by which a write is recognized on a disk. */
export const markOf = (write: number): string => `<write ${write}>`;

export class Container implements Machine {
  readonly name: string;
  readonly deployment: Deployment;
  readonly disk: SimDisk;
  ip: string | null = null;
  side = 0;
  /** Null while no process is running. */
  host: Host | null = null;
  /** These remain while the process restarts its server. */
  server: Server | null = null;
  source: ReplicaSource | null = null;
  /** When the process has started. */
  startedMs = 0;
  /** The last error in the log, until the server has a leader. */
  lastError = '';
  readonly #world: Surroundings;
  #setup: ServerSetup | null = null;
  /** The stops and starts of the server, which run one after another. */
  #steps = Promise.resolve();
  #isStopping = false;

  constructor(world: Surroundings, deployment: Deployment, name: string) {
    this.#world = world;
    this.deployment = deployment;
    this.name = name;
    this.disk = new SimDisk({
      prng: createPrng(world.prng.uint32()),
      schedule: (delayMs, callback) => this.host?.process.after(delayMs, callback),
    });
    this.disk.onBlockingChange = () => {
      if (this.host === null || !world.prng.chance(world.crashChance)) return;
      world.log(this, 'power loss during a change of the disk');
      this.kill('power');
      world.scheduler.schedule(world.prng.below(500), () => this.start());
      throw new Error('the process has crashed');
    };
  }

  get port(): Server | null {
    return this.server;
  }

  get isPrimary(): boolean {
    return this.deployment.containers[0] === this;
  }

  get volume(): SimVolume {
    return this.host?.volume ?? new SimVolume(this.disk.peek());
  }

  /** The server, if it neither refuses nor delays data commands. */
  get serving(): Server | null {
    const { server, source } = this;
    return server?.isOpen === true && source?.isDelaying === false && source.refusal === '' ? server : null;
  }

  /** What an operator can read in its replies, its status and its log. */
  get messages(): string {
    if (this.host === null || this.server?.isOpen !== true) return '';
    if (this.server.open.replica.leaderServer() !== null) this.lastError = '';
    const conflict = this.host.logger.current.find(({ task }) => task === 'conflict')?.cause;
    return [this.source?.refusal, conflict, this.lastError].filter(Boolean).join('\n');
  }

  start(): void {
    if (this.host !== null || this.ip === null) return;
    const world = this.#world;
    const process = new SimProcess(world.scheduler, { rate: 1, wallOffsetMs: 0 }, (callback) => {
      try {
        callback();
      } catch (error) {
        if (process.alive) world.fail(error);
      }
    });
    const vfs = this.disk.mount();
    const volume = new SimVolume(vfs);
    volume.onGiveUp = () => world.onGiveUp(this);
    const logger = FailureLog.of(this.#logger(process), process.clock);
    const host = (this.host = { machine: this, process, network: world.network, vfs, volume, logger });
    this.startedMs = world.scheduler.nowMs;
    this.#steps = Promise.resolve();
    this.#isStopping = false;
    world.log(this, `starts at ${this.ip}`);
    void this.#then(() => this.#startRun(host));
    void this.#repairWhenSafe();
  }

  kill(how: 'signal' | 'power'): void {
    if (this.host === null) return;
    const { process } = this.host;
    this.#world.onCrash(this);
    process.crash();
    if (how === 'signal') this.server?.transport.close(() => undefined);
    this.host = this.server = this.source = null;
    if (how === 'signal') return this.disk.crashProcess();
    this.disk.losePower();
    this.#world.onPowerLoss();
  }

  /** Begins a normal stop. */
  stop(): void {
    if (this.host === null || this.#isStopping) return;
    this.#isStopping = true;
    void this.#then(async () => {
      await this.#stopRun();
      this.host?.process.crash();
      this.host = this.server = this.source = null;
    });
  }

  /** Opens the server again as the only member of a new cluster. */
  recover(): Promise<void> {
    return this.#reopen('recover');
  }

  async #repairWhenSafe(): Promise<void> {
    const { host, server } = this;
    host?.process.after(1_000, () => void this.#repairWhenSafe());
    const change = server?.isOpen === true ? await server.repair() : null;
    if (change !== null && server === this.server) await this.#reopen(change);
  }

  #reopen(change: 'recover' | (() => void)): Promise<void> {
    const [setup, server] = [this.#setup!, this.server!];
    if (this.#isStopping || !server.isOpen || this.source?.member.isOver !== false) return Promise.resolve();
    return this.#then(async () => {
      if (server.isStopped) return;
      await server.stop(QUEUE_MS_MAX);
      setup.logger.forget();
      this.lastError = '';
      if (change !== 'recover') change();
      this.server = await Server.open(setup, change === 'recover');
      this.server.isServing = true;
    });
  }

  /** Writes through the service, without the checks of the Redis port. */
  write(server: Server, writes: readonly number[], done: (isAcknowledged: boolean) => void): void {
    const { service, process } = server;
    const ops = writes.map(
      (write) =>
        ({
          op: 'set',
          key: `${write}`,
          value: Buffer.from(markOf(write)),
          flags: 0,
          ttlMs: 0,
          when: 'always',
        }) as const,
    );
    const deadlineMs = process.clock.monotonicMs() + 2_000;
    service.write(
      ops,
      deadlineMs,
      (outcome) => process.alive && done(outcome.ok && outcome.results[0]?.status === 'ok'),
      service.gate.principal(),
    );
  }

  #then(step: () => Promise<void>): Promise<void> {
    const { process } = this.host!;
    const run = async (): Promise<void> => (process.alive ? step() : undefined);
    return (this.#steps = this.#steps.then(run).catch((error: unknown) => {
      if (process.alive) this.#world.fail(error);
    }));
  }

  async #stopRun(): Promise<void> {
    const { host, server, source } = this;
    source?.stop();
    await server?.stop(QUEUE_MS_MAX);
    host?.logger.forget();
  }

  async #startRun(host: Host): Promise<void> {
    const { process, volume, logger } = host;
    const config = this.#config();
    const sleep = (ms: number) => new Promise<void>((resolve) => process.after(ms, resolve));
    this.lastError = '';
    if (!this.isPrimary) volume.discardLoad();
    prepareVolume(volume, !this.isPrimary, logger);
    if (volume.stored.secret === '') volume.update({ secret: randomHex(this.#world.prng, 1) });
    const { stage } = volume.member;
    const isMember = stage === 'member' || stage === 'joining';
    const isPrimary = this.isPrimary && (stage === 'alone' || stage === 'member');
    const loads = isPrimary && volume.planLoad();
    const files = volume.memberFiles(isPrimary, config.isCache);
    const ip = volume.member.host === undefined ? null : this.ip;
    await sleep(this.#world.prng.below(100));
    const setup: ServerSetup = (this.#setup = {
      ...host,
      announced: isMember ? config.endpointsAt(ip ?? 'localhost') : undefined,
      onClosing: () => this.#world.onClosing(this),
      answer: (text) => {
        const request = parseRequest(text);
        if (request.ask === 'claim') this.#world.onClaim(this);
        return source.answers.answer(request, this.ip ?? '');
      },
    });
    const first = await Server.open(setup, false);
    let last = (this.server = first);
    const current = (): Server => (last = this.#setup === setup ? (this.server ?? last) : last);
    const source: ReplicaSource = (this.source = new ReplicaSource({
      ...{ config, volume, logger, clock: process.clock, host: ip, isOpen: () => false },
      files: loads ? { ...files, changed: [] } : files,
      server: {
        local: () => current().local(),
        history: () => current().history(),
        candidates: () => current().candidates(),
        announce: (endpoints) => current().announce(endpoints),
        suggest: (addresses) => current().suggest(addresses),
        recover: async () => {
          const before = current();
          await this.recover();
          if (process.alive && current() !== before) this.#world.onHealed(this);
        },
      },
      network: this.#network(host, current),
      secrets: () => ({ secret: volume.stored.secret, token: '' }),
      restart: (change) => {
        if (this.#isStopping || !process.alive) return;
        void this.#then(async () => {
          await this.#stopRun();
          await change();
          await this.#startRun(host);
        });
      },
    }));
    if (!isMember || loads) while (first.open.machine.release < RELEASE) await sleep(20);
    if (loads) await this.#load(first, volume);
    first.isServing = true;
    this.#world.onOpened(this);
    source.start();
  }

  async #load(server: Server, volume: SimVolume): Promise<void> {
    const { dump } = volume.stored;
    if (dump !== null && dump.writes.length > 0)
      while (!(await new Promise((resolve) => this.write(server, dump.writes, resolve))));
    await new Promise((resolve) => server.open.store.whenDurable(resolve));
    volume.update({ synced: dump?.stamp ?? null, loaded: dump });
    recordDiscard(volume);
    volume.update({ loading: undefined });
  }

  #config(): ReplicaConfig {
    const { containers, settings } = this.deployment;
    const { hasNames, hasSign, hasCount, replicasMin, isCache } = settings;
    const expectsReplicas = !hasCount && replicasMin === 0 && (hasSign || hasNames);
    const replicas = hasCount ? containers.length - 1 : 0;
    const wait = replicaWait({ isReachable: true, expectsReplicas, replicas, startMs: 0 });
    return {
      ...{ isCache, replicasMin, canVote: true, needsPassword: true },
      primary: this.isPrimary ? null : { host: containers[0]!.name, port: PORT },
      wait: { ...wait, msMax: Math.min(wait.msMax, ROLLOUT_MS) },
      settings: { isPrimary: this.isPrimary, digests: {} },
      endpointsAt: (ip) => ({
        host: hasNames ? this.name : ip === 'localhost' ? '127.0.0.1' : ip,
        logPort: PORT,
        clients: [`redis:${PORT}`],
      }),
    };
  }

  #network(host: Host, current: () => Server): ReplicaNetwork {
    const { network } = host;
    return {
      connect: async (target) => {
        const port = await network.connect(host, target.host, 5_000);
        const ask = (name: string, request: object): Promise<unknown> => {
          const text = JSON.stringify({ ask: name, ...request });
          return network.request(host, port, 5_000, () => port.answer(text));
        };
        return { localHost: this.ip ?? '', ask: ask as Contact['ask'], [Symbol.dispose]: () => undefined };
      },
      whyUnreachable: (target) =>
        network.connect(host, target.host, 2_000).then(
          () => null,
          () => 'no reply',
        ),
      askPeer: (address, request, secret = current().secret) => askPeer(host, address.host, request, secret),
      askSelf: (request) => current().answerPeer(request),
    };
  }

  #logger(process: SimProcess): Logger {
    const say = (_fields: object, message: string): void => {
      if (process.alive) this.#world.log(this, message);
    };
    const error = (fields: object, message: string): void => {
      if (process.alive && !('task' in fields)) this.lastError = message;
      say(fields, message);
    };
    return { debug: () => undefined, info: say, warn: say, error };
  }
}
