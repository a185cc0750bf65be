/** A container of `redis-server` and its volume. Its process runs the production start, without the users and the saves. */
import { join } from 'node:path';
import type { Logger } from '#dist/base/logger.js';
import { createPrng, type Prng } from '#dist/base/prng.js';
import { pause, poll } from '#dist/base/retry.js';
import { FailureLog } from '#dist/common/failure-log.js';
import { RELEASE } from '#dist/common/releases.js';
import { ConfiguredUsers } from '#dist/operations/redis-server/configured-users.js';
import { recordLoad } from '#dist/operations/redis-server/first-load.js';
import {
  startMember,
  startRuns,
  type Launcher,
  type MemberSetup,
  type Run,
} from '#dist/operations/redis-server/member-start.js';
import { replicaConfigOf } from '#dist/operations/redis-server/replicas/replica-config.js';
import { translate, type Translation } from '#dist/operations/redis-server/translate.js';
import { Volume } from '#dist/operations/redis-server/volume.js';
import { randomHex } from '#dist/replication/replica/members/identity.js';
import { defaultReplicaOptions } from '#dist/replication/replica/options.js';
import { readTextOn, type Vfs } from '#dist/storage/wal/vfs.js';
import type { Contact, ReplicaConfig, ReplicaNetwork } from '#dist/server/members/replicaof/local-member.js';
import { askPeerWith } from '#dist/server/peers/admin-client.js';
import { startServer } from '#dist/server/runtime/start-server.js';
import { LOADING } from '#dist/server/status/subsystems/access.js';
import { SimDisk } from '#dist/verification/sim/disk.js';
import { SimProcess } from '#dist/verification/sim/process.js';
import type { Scheduler } from '#dist/verification/sim/scheduler.js';
import type { Machine, Network } from './network.ts';
import { DIRECTORY, dumpOn, readerOn, type Dump } from './redis-files.ts';
import { configOf, LOG_PORT, OPTIONS, platformOf, secretOf, type Host, type Server } from './server.ts';

/** Replaces `ROLLOUT_MS`, which would only make a run longer. */
export const ROLLOUT_MS = 15_000;

const DATA = /\/kvraft\/server-\d+(\/(log|state))?$/;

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

interface Process extends Host {
  readonly logger: FailureLog;
  readonly volume: Volume;
}

const translations = new Map<string, Translation>();

function translationOf(directives: string): Translation {
  const make = (): Translation => ({
    ...translate(
      directives.split(' ').map((word) => word.replace('""', '')),
      '/',
      { KVRAFT_PROTECTED_MODE: 'false' },
    ),
    directory: DIRECTORY,
  });
  return translations.get(directives) ?? translations.set(directives, make()).get(directives)!;
}

export class Container implements Machine {
  readonly name: string;
  readonly deployment: Deployment;
  readonly disk: SimDisk;
  ip: string | null = null;
  side = 0;
  isFirewalled = false;
  /** Null while no process is running. */
  host: Process | null = null;
  /** These remain while the process restarts its server. */
  server: Server | null = null;
  run: Run | null = null;
  /** When the process has started. */
  startedMs = 0;
  /** The last error in the log, until the server has a leader. */
  lastError = '';
  readonly #world: Surroundings;
  #started: Promise<Run> | null = null;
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

  get volume(): Volume {
    return this.host?.volume ?? this.#volumeOn(this.disk.peek());
  }

  /** The data that the next start would use, or null during a first load. */
  get dataDirectory(): string | null {
    const { volume, singleFile, member } = this.volume;
    const vfs = this.disk.peek();
    const marks = ['loading', 'replacing'].map((name) => join(singleFile, '..', name));
    const text = marks.filter((path) => vfs.exists(path)).map((path) => readTextOn(vfs, path))[0];
    if (text === '') return null;
    const earlier = text && join(volume, (JSON.parse(text) as { path: string }).path);
    return earlier !== undefined && vfs.exists(earlier) ? earlier : join(volume, `server-${member.serverId}`);
  }

  get dump(): Dump | null {
    return dumpOn(this.disk.peek());
  }

  /** Redis's files, unless the server has loaded or dismissed them, or is the replica of a cache. */
  get changedDump(): Dump | null {
    const { dump, volume } = this;
    const isSynced = !volume.hasIncompleteLoad && volume.record.files.some(({ hash }) => hash === dump?.hash);
    const isDispensable = this.deployment.settings.isCache && !this.isPrimary;
    return isSynced || isDispensable ? null : dump;
  }

  /** The server, if it neither refuses nor delays data commands. */
  get serving(): Server | null {
    const { server } = this;
    return server?.isOpen === true && server.replication?.delay === null && server.replication.refusal === ''
      ? server
      : null;
  }

  /** What an operator can read in its replies, its status and its log. */
  get messages(): string {
    if (this.host === null || this.server?.isOpen !== true) return '';
    if (this.server.hasLeader) this.lastError = '';
    const conflict = this.host.logger.current.find(({ task }) => task === 'conflict')?.cause;
    return [this.server.replication?.refusal, conflict, this.lastError].filter(Boolean).join('\n');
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
    const logger = FailureLog.of(this.#logger(process), process.clock);
    const vfs = this.#watched(this.disk.mount());
    const host: Process = (this.host = {
      ...{ machine: this, process, network: world.network, vfs, logger },
      volume: this.#volumeOn(vfs, process),
      secret: () => secretOf(readTextOn(vfs, host.volume.secretFile)),
      onServer: (server) => {
        this.lastError = '';
        if (process.alive) this.server = server;
      },
      onClosing: () => world.onClosing(this),
      onContact: (request) => request.startsWith('{"ask":"claim"') && world.onClaim(this),
    });
    this.startedMs = world.scheduler.nowMs;
    this.#isStopping = false;
    world.log(this, `starts at ${this.ip}`);
    const fail = (error: unknown): void => (process.alive ? world.fail(error) : undefined);
    const start = async (): Promise<Run> => {
      const run = await startRuns((restart) => this.#startRun(host, restart, fail), fail);
      if (process.alive) this.run = run;
      run.open().catch(fail);
      return run;
    };
    (this.#started = start()).catch(fail);
  }

  kill(how: 'signal' | 'power'): void {
    if (this.host === null) return;
    const { process } = this.host;
    this.#world.onCrash(this);
    process.crash();
    if (how === 'signal') this.server?.transport.close(() => undefined);
    this.host = this.server = this.run = null;
    if (how === 'signal') return this.disk.crashProcess();
    this.disk.losePower();
    this.#world.onPowerLoss();
  }

  /** Begins a normal stop. */
  stop(): void {
    if (this.host === null || this.#isStopping) return;
    this.#isStopping = true;
    const { process } = this.host;
    const stop = async (run: Run): Promise<void> => {
      await run.leave('SIGTERM');
      await run.stop();
      if (!process.alive) return;
      process.crash();
      this.host = this.server = this.run = null;
    };
    this.#started!.then(stop).catch((error: unknown) => process.alive && this.#world.fail(error));
  }

  /** Writes through the service, without the checks of the Redis port. */
  write(server: Server, writes: readonly number[], done: (isAcknowledged: boolean) => void): void {
    const { process } = server;
    const { service } = server.context;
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
      service.gate.principal({ address: '127.0.0.1', certificate: null }),
    );
  }

  #volumeOn(
    vfs: Vfs,
    { clock } = new SimProcess(this.#world.scheduler, { rate: 1, wallOffsetMs: 0 }, () => undefined),
  ): Volume {
    return new Volume(DIRECTORY, { clock, vfs, reader: readerOn(vfs) });
  }

  /** Reports each move or removal of the server's data, whatever code does it. */
  #watched(vfs: Vfs): Vfs {
    const check = (path: string): void => {
      if (DATA.test(path) && vfs.exists(path) && `${path}/`.startsWith(`${this.dataDirectory}/`))
        this.#world.onGiveUp(this);
    };
    return {
      ...vfs,
      rename: (from, to) => (check(from), vfs.rename(from, to)),
      removeAll: (path) => (check(path), vfs.removeAll(path)),
    };
  }

  async #startRun(
    host: Process,
    restart: MemberSetup['restart'],
    onFatal: (error: Error) => void,
  ): Promise<Run> {
    const { process, volume, logger } = host;
    const { clock } = process;
    const translation = this.#translation;
    const configured = new ConfiguredUsers(translation, volume);
    const setup = {
      volume,
      translation,
      configured,
      logger,
      restart,
      onFatal,
      saveCopy: async () => undefined,
    };
    const member = await startMember(setup, this.#launcher(host, setup, onFatal));
    const { server, replicas, plan, isMember } = member;
    let phase: 'starting' | 'serving' | 'stopping' = 'starting';
    const load = async (first: Server): Promise<void> => {
      const { writes = [] } = this.dump ?? {};
      const write = (): Promise<boolean> => new Promise((resolve) => this.write(first, writes, resolve));
      await poll(async () => phase !== 'starting' || writes.length === 0 || write(), { clock, delayMs: 20 });
      if (phase === 'starting') await new Promise((resolve) => first.parts.store.whenDurable(resolve));
      if (phase === 'starting') await recordLoad(plan!, setup, server.version);
    };
    return {
      server,
      open: async () => {
        const isReady = (): boolean => phase !== 'starting' || server.release === RELEASE;
        if (!isMember || plan !== null) await poll(isReady, { clock, delayMs: 20 });
        if (plan !== null) await load(this.server!);
        if (phase !== 'starting') return;
        phase = 'serving';
        const settings = { ...translation, replication: replicas };
        await server.serveRedis(settings as never, { isLoading: false } as never);
        this.#world.onOpened(this);
        replicas.start(null);
      },
      async leave() {
        if (phase === 'serving') await replicas.handOverVote();
      },
      stop: () => ((phase = 'stopping'), member.stop(false)),
    };
  }

  #launcher(host: Process, setup: MemberSetup, onFatal: (error: Error) => void): Launcher {
    const { process, volume, vfs, logger } = host;
    const { prng } = this.#world;
    const platform = platformOf(host);
    const whyClosed = (): string => (volume.member.stage === 'joining' ? LOADING : '');
    const prepare: Launcher['prepare'] = async (announced) => {
      vfs.makeDirectory(join(volume.singleFile, '..'));
      for (const file of [volume.secretFile, volume.singleFile])
        if (!vfs.exists(file)) vfs.replace(file, randomHex(prng, 4));
      return async () => {
        await pause(prng.below(100), process);
        const { serverId, joins } = volume.member;
        const server = await startServer({
          ...{ config: configOf(volume), serverId, joins, announced, logger, onFatal, platform },
          ...{ rebuild: false, isRedisOnly: true, users: [{ whyClosed }] },
        });
        const secrets = () => ({ secret: readTextOn(vfs, volume.secretFile), token: '' });
        return {
          server,
          secrets,
          config: this.#config(setup),
          network: this.#network(host, platform.keys()),
        };
      };
    };
    return {
      prepare,
      usesTls: false,
      successorOf: () => this.ip!,
    };
  }

  get #translation(): Translation {
    const { containers, settings } = this.deployment;
    const { hasNames, hasSign, replicasMin, isCache } = settings;
    const directives = [
      `--requirepass secret --min-replicas-to-write ${replicasMin}`,
      ...(this.isPrimary ? [] : [`--replicaof ${containers[0]!.name} 6379`]),
      ...(hasSign || !this.isPrimary ? ['--masterauth secret'] : []),
      ...(hasNames ? [`--replica-announce-ip ${this.name}`] : []),
      ...(isCache ? ['--save ""'] : []),
    ];
    return translationOf(directives.join(' '));
  }

  #config({ translation, configured }: MemberSetup): ReplicaConfig {
    const { containers, settings } = this.deployment;
    const environment = settings.hasCount ? { KVRAFT_REPLICAS: `${containers.length - 1}` } : {};
    const config = replicaConfigOf(translation, configured, { isReachable: true, environment, startMs: 0 });
    // The shortest wait covers two election timeouts, which are longer here.
    const msMin = (config.wait.msMin * OPTIONS.electionTimeoutMs) / defaultReplicaOptions.electionTimeoutMs;
    return {
      ...config,
      wait: { ...config.wait, msMin, msMax: Math.max(msMin, Math.min(config.wait.msMax, ROLLOUT_MS)) },
    };
  }

  #network(host: Host, keys: Parameters<typeof askPeerWith>[0]): ReplicaNetwork {
    const { network } = host;
    const askPeer: ReplicaNetwork['askPeer'] = (address, request, secret) =>
      askPeerWith(secret === undefined ? keys : { ...keys, secret: secretOf(secret) })(address, request);
    return {
      connect: async (target) => {
        const port = await network.connect(host, target.host, 5_000);
        const ask = async (name: string, request: object): Promise<unknown> => {
          const text = JSON.stringify({ ask: name, ...request });
          return JSON.parse((await network.request(host, port, 5_000, () => port.answer(text))) as string);
        };
        return { localHost: this.ip ?? '', ask: ask as Contact['ask'], [Symbol.dispose]: () => undefined };
      },
      whyUnreachable: (target) =>
        network.connect(host, target.host, 2_000).then(
          () => null,
          () => 'no reply',
        ),
      askPeer,
      askSelf: (request) => askPeer({ host: 'localhost', port: LOG_PORT }, request),
    };
  }

  #logger(process: SimProcess): Logger {
    const say = (_fields: object, message: string): void => {
      if (!process.alive) return;
      this.#world.log(this, message);
      if (message.includes('has become the only voter')) this.#world.onHealed(this);
    };
    const error = (fields: object, message: string): void => {
      if (process.alive && !('task' in fields)) this.lastError = message;
      say(fields, message);
    };
    return { debug: () => undefined, info: say, warn: say, error };
  }
}
