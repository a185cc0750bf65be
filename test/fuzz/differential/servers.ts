/** Starts the two servers under comparison: one etcd and one kvraft, each a cluster of one member. */
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, rmSync } from 'node:fs';
import { mkdtemp, writeFile } from 'node:fs/promises';
import type { Server } from 'node:net';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { nodeClock } from '#dist/base/node-clock.js';
import { HOST, openSink, portOf, sleep, type FindPorts } from '../server/fuzzed-server.ts';
import { text } from './codec.ts';
import { Endpoint, errorOf } from './endpoint.ts';

/** One value for each server. */
export type Pair<T> = readonly [etcd: T, kvraft: T];
export const ETCD = 0;
export const KVRAFT = 1;
export type Side = typeof ETCD | typeof KVRAFT;

export const both = <T>(make: (side: Side) => T): Pair<T> => [make(ETCD), make(KVRAFT)];

export interface ServerOptions {
  /** The etcd executable. */
  readonly etcd: string;
  /** The directory of a built kvraft. */
  readonly build: string;
  readonly findPorts: FindPorts;
}

const START_MS_MAX = 60_000;
/** Syncs cost nothing in memory. */
export const DATA_PARENT = existsSync('/dev/shm') ? '/dev/shm' : tmpdir();

/** The program that `test/third-party/programs/install.mjs` installs, or else the one on the path. */
export function installedProgram(name: string): string {
  const cache = process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache');
  const installed = join(cache, 'kvraft', 'programs', 'bin', name);
  return existsSync(installed) ? installed : name;
}

/** Preloaded into kvraft as the counterpart of etcd's `--bcrypt-cost`. A real hash costs as much as a thousand requests. */
const CHEAP_PASSWORDS = `
  const crypto = require('node:crypto');
  const { scryptSync } = crypto;
  crypto.scryptSync = (password, salt, bytes) => scryptSync(password, salt, bytes, { N: 2, r: 1, p: 1 });
  require('node:module').syncBuiltinESMExports();`;

export class Servers {
  readonly endpoints: Pair<Endpoint>;
  /** The peer and client URLs of each server. */
  readonly urls: Pair<readonly string[]>;
  /** The last part of etcd's version, 3.5.x. */
  etcdPatch = 0;
  /** The end of both logs. */
  log = '';
  readonly #directory: string;
  readonly #sinks: Server[] = [];
  readonly #processes: ChildProcess[] = [];

  private constructor(directory: string, ports: Pair<readonly number[]>) {
    this.#directory = directory;
    this.endpoints = both((side) => new Endpoint(ports[side][1] ?? 0));
    this.urls = both((side) => ports[side].map((port) => `http://${HOST}:${port}`));
    process.once('exit', this.#kill);
  }

  static async start({ etcd, build, findPorts }: ServerOptions): Promise<Servers> {
    const ports = await findPorts(5);
    const directory = await mkdtemp(join(DATA_PARENT, 'kvraft-differential-'));
    const servers = new Servers(directory, [ports.slice(0, 2), ports.slice(2, 4)]);
    const [peer, client] = servers.urls[ETCD];
    const [, , logPort, etcdPort, clientPort] = ports;
    const own = { id: 0, hostname: HOST, logPort, etcdPort, clientPort };
    const config = { path: 'kvraft', clientThreads: 0, servers: [own] };
    try {
      await writeFile(join(directory, 'config.json'), JSON.stringify(config));
      await writeFile(join(directory, 'preload.cjs'), CHEAP_PASSWORDS);
      servers.#spawn(etcd, [
        ...['--name=server-0', '--data-dir=etcd', `--initial-cluster=server-0=${peer}`],
        ...[`--listen-peer-urls=${peer}`, `--initial-advertise-peer-urls=${peer}`],
        ...[`--listen-client-urls=${client}`, `--advertise-client-urls=${client}`],
        ...['--unsafe-no-fsync', '--bcrypt-cost=4', '--log-level=panic'],
        // The read buffer of etcd 3.5 can return a user as it was before an earlier commit. With one write per commit, it cannot.
        '--backend-batch-limit=1',
      ]);
      const program = join(build, 'bin', 'kvraft.js');
      servers.#spawn(process.execPath, [program, 'server', '0', '--config', 'config.json']);
      await servers.#untilReady();
    } catch (error) {
      await servers.stop();
      throw error;
    }
    return servers;
  }

  /**
   * New peer URLs for members that are added and never start. The tester listens on them, until `releaseMemberUrls`. Each has its own
   * loopback address, because kvraft gives all members the same client ports.
   */
  async newMemberUrls(): Promise<string[]> {
    const urls: string[] = [];
    while (urls.length < 2) {
      const host = `127.0.0.${2 + this.#sinks.length}`;
      const sink = await openSink(host);
      this.#sinks.push(sink);
      urls.push(`http://${host}:${portOf(sink)}`);
    }
    return urls;
  }

  releaseMemberUrls(): void {
    for (const sink of this.#sinks.splice(0)) sink.close();
  }

  get isRunning(): boolean {
    return this.#processes.every(isRunning);
  }

  async stop(): Promise<void> {
    const exits = this.#processes.filter(isRunning).map((each) => once(each, 'exit'));
    for (const endpoint of this.endpoints) endpoint.close();
    process.off('exit', this.#kill);
    this.#kill();
    this.releaseMemberUrls();
    await Promise.all(exits);
  }

  readonly #kill = (): void => {
    for (const each of this.#processes) each.kill('SIGKILL');
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 5 });
  };

  #spawn(program: string, args: readonly string[]): void {
    // With one request at a time, further threads of the Go runtime would only spin.
    const go = { GOMAXPROCS: '1', GOGC: '400' };
    const env = { PATH: process.env['PATH'], NODE_OPTIONS: '--require=./preload.cjs', ...go };
    const started = spawn(program, args, { cwd: this.#directory, env, stdio: ['ignore', 'ignore', 'pipe'] });
    const record = (output: unknown): void => void (this.log = (this.log + String(output)).slice(-4_000));
    started.on('error', record).stderr.on('data', record);
    this.#processes.push(started);
  }

  async #untilReady(): Promise<void> {
    const deadlineMs = nodeClock.monotonicMs() + START_MS_MAX;
    const json = { hasBareIntegers: false, hasNumericEnums: false, hasCamelCase: false };
    for (const endpoint of this.endpoints) {
      while (errorOf(await endpoint.start('Range', { key: 'a' }, { json }).result(START_MS_MAX))) {
        if (!this.isRunning || nodeClock.monotonicMs() > deadlineMs)
          throw new Error(`a server did not start: ${this.log}`);
        await sleep(50);
      }
    }
    const version = text(await this.endpoints[ETCD].start('Status', {}).result(START_MS_MAX), 'version');
    if (!version.startsWith('3.5.')) throw new Error(`the tester needs etcd 3.5, but found ${version}`);
    this.etcdPatch = Number.parseInt(version.slice('3.5.'.length), 10);
  }
}

const isRunning = ({ pid, exitCode, signalCode }: ChildProcess): boolean =>
  pid !== undefined && exitCode === null && signalCode === null;
