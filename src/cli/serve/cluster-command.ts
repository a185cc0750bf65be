import { spawn, type ChildProcess } from 'node:child_process';
import { join } from 'node:path';
import type { Command } from 'commander';
import { packageRoot } from '../../common/package-root.ts';
import { listenerName } from '../../server/config/listeners.ts';
import { readConfig, type ClusterConfig, type ServerConfig } from '../../server/config/config.ts';
import { openClusterKeys } from '../../server/security/cluster-secret.ts';
import type { ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import type { TextDialectName } from '../../server/protocols/text/wire/text-dialects.ts';
import { counted } from '../../base/counted.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { firstSteps } from './first-steps.ts';
import { serverExitCodes, withExitCodes } from '../program/help.ts';
import { SERVER_OPTION, serverEnvironment } from '../memory/allocator.ts';
import { configOption, dialectOption, logLevelOption } from '../program/options.ts';
import { findProblems } from '../../server/problems/problems.ts';
import { configText, variablesText } from '../../operations/config/printed-commands.ts';
import { onSignals, STOP_SIGNALS } from '../terminal/signals.ts';
import { leaderOf, type StatusRow } from '../../operations/admin/status-rows.ts';
import { serverPort, statusesAt } from '../../operations/admin/peer-port.ts';
import { poll } from '../../base/retry.ts';

const POLL_MS = 100;
/** If there is no leader after this time, print diagnostics and keep waiting. */
const PATIENCE_MS = 10_000;
/** The delay before restarting a server that has exited. */
const RESTART_MS = 1_000;
const IS_WINDOWS = process.platform === 'win32';
const KVRAFT = join(packageRoot, 'bin', 'kvraft.js');

export function registerCluster(program: Command): void {
  withExitCodes(program.command('cluster'), serverExitCodes)
    .summary('run a local cluster')
    .description('run every server in the configuration on this machine, each in its own process')
    .addOption(configOption())
    .addOption(dialectOption())
    .option('--restart', 'restart servers that exit or are killed', false)
    .option(
      '--default-ports',
      'let the first server also listen on 2379 for etcd clients and on 6379 for Redis clients, if these ports are free',
    )
    .addOption(logLevelOption('warn'))
    .action(async (options: ClusterOptions) => {
      const config = readConfig(options.config, { dialect: options.dialect, environment: process.env });
      const keys = await openClusterKeys(config);
      process.exitCode = await new Cluster(config, keys, options).run();
    });
}

interface ClusterOptions {
  readonly config: string;
  readonly dialect?: TextDialectName;
  readonly logLevel: string;
  readonly restart: boolean;
  readonly defaultPorts?: true;
}

/** How a process exited: a human-readable reason and the exit code. */
interface End {
  readonly how: string;
  readonly code: number;
}

/** Supervises the processes of a local cluster until the last one has exited. */
class Cluster {
  readonly #config: ClusterConfig;
  readonly #keys: ClusterKeys;
  readonly #options: ClusterOptions;
  /** The names of the processes that are running or awaiting a restart, such as `server 0` or `monitor 1`. */
  readonly #kept = new Set<string>();
  readonly #children = new Map<string, ChildProcess>();
  readonly #stopped = new AbortController();
  #started = false;
  #exitCode: number = exitCodes.done;

  constructor(config: ClusterConfig, keys: ClusterKeys, options: ClusterOptions) {
    this.#config = config;
    this.#keys = keys;
    this.#options = options;
  }

  /** Resolves with the exit code once all servers have exited. */
  async run(): Promise<number> {
    const { monitors, servers } = this.#config;
    onSignals(STOP_SIGNALS, () => this.#stop());
    const gone = Promise.all([
      ...monitors.map(({ id }) => this.#keep(`monitor ${id}`)),
      ...servers.map(({ id }) => this.#keep(`server ${id}`)),
    ]);
    void this.#announce();
    await gone;
    return this.#exitCode;
  }

  /** Runs a server or monitor until it exits and is not restarted. */
  async #keep(name: string): Promise<void> {
    this.#kept.add(name);
    const restarts = { delayMs: RESTART_MS, signal: this.#stopped.signal };
    await poll(async () => this.#isGone(name, await this.#runOnce(name)), restarts).catch(
      (error: unknown) => {
        if (!this.#isStopping) throw error;
      },
    );
  }

  /** Reports that a process has exited. Returns false if it is to be restarted. */
  #isGone(name: string, { how, code }: End): boolean {
    if (this.#isStopping) return true;
    const end = `${name} exited (${how})`;
    // A restart cannot fix an invalid configuration or damaged data.
    const isRecoverable = this.#started && code !== exitCodes.usage && code !== exitCodes.damaged;
    if (isRecoverable && this.#options.restart) {
      console.error(`${end}; restarting it`);
      return false;
    }
    this.#kept.delete(name);
    const continues = this.#started && this.#hasServers;
    console.error(continues && isRecoverable ? `${end}. To restart it: ${this.#commandFor(name)}` : end);
    if (!continues) {
      this.#exitCode = code;
      this.#stop();
    }
    return true;
  }

  /** The command that starts this server or monitor manually. */
  #commandFor(name: string): string {
    return this.#printed([name, ...this.#flagsOf(name)].join(' '));
  }

  /** A kvraft command that uses the same configuration in another shell. The text of the secret is never printed. */
  #printed(words: string): string {
    const names = this.#config.variables.filter((name) => name !== 'KVRAFT_CLUSTER_SECRET');
    const variables = variablesText(Object.fromEntries(names.map((name) => [name, process.env[name] ?? ''])));
    return `${variables}npx kvraft ${words}${configText(this.#options.config)}`;
  }

  #flagsOf(name: string): string[] {
    const { dialect, defaultPorts } = this.#options;
    return [
      ...(dialect !== undefined && name.startsWith('server') ? ['--dialect', dialect] : []),
      ...(defaultPorts && name === `server ${this.#config.servers[0]?.id}` ? ['--default-ports'] : []),
    ];
  }

  #runOnce(name: string): Promise<End> {
    const { config: file, logLevel } = this.#options;
    const args = [KVRAFT, ...name.split(' '), '--config', file, '--log-level', logLevel];
    args.push(...this.#flagsOf(name));
    // Each server gets its own process group, so Ctrl-C reaches only this process, which then shuts the
    // servers down cleanly. If this process dies, the IPC channel closes and the servers stop too. On Windows
    // a detached process would open a window.
    const child = spawn(process.execPath, [SERVER_OPTION, ...args], {
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
      detached: !IS_WINDOWS,
      env: serverEnvironment(),
    });
    this.#children.set(name, child);
    return new Promise((resolve) => {
      const ended = (how: string, code: number): void => {
        this.#children.delete(name);
        resolve({ how, code });
      };
      child.on('error', (error) => ended(error.message, exitCodes.failed));
      child.on('exit', (code, signal) => ended(signal ?? `exit code ${code}`, code ?? exitCodes.failed));
    });
  }

  get #isStopping(): boolean {
    return this.#stopped.signal.aborted;
  }

  /** Monitors cannot serve clients, so only servers count. */
  get #hasServers(): boolean {
    return [...this.#kept].some((name) => name.startsWith('server'));
  }

  /**
   * Returns the status of our child servers. A different process that responds on one of their ports counts as down.
   */
  async #askOwn(): Promise<StatusRow[]> {
    const rows = await statusesAt(this.#config.servers.map((server) => serverPort(server, this.#keys)));
    const pids = new Set([...this.#children.values()].map(({ pid }) => pid));
    return rows.map((row) => (row.up && !pids.has(row.pid) ? { id: row.id, up: false } : row));
  }

  async #announce(): Promise<void> {
    const began = performance.now();
    let patient = true;
    const isOver = async (): Promise<boolean> => {
      if (this.#isStopping) return true;
      const rows = await this.#askOwn();
      const leader = leaderOf(rows);
      if (leader !== undefined && (rows.every(serves) || !patient)) {
        this.#started = true;
        console.log(this.#greeting(rows, leader.id));
        return true;
      }
      if (patient && performance.now() - began > PATIENCE_MS) {
        patient = false;
        if (leader === undefined) {
          console.error('still waiting for a leader: check that the servers can reach each other');
          for (const line of this.#unlistedVoters(rows)) console.error(line);
        }
      }
      return false;
    };
    await poll(isOver, { delayMs: POLL_MS });
  }

  #unlistedVoters(servers: readonly StatusRow[]): string[] {
    const optionsText = configText(this.#options.config);
    return findProblems({
      engine: this.#config.engine,
      servers,
      monitors: [],
      nowMs: Date.now(),
      optionsText,
    })
      .filter(({ code }) => code === 'voter-unlisted')
      .map(({ summary, nextStep }) => `${summary}: ${nextStep}`);
  }

  #greeting(rows: readonly StatusRow[], leaderId: number): string {
    const { servers, monitors, engine, path } = this.#config;
    const title = engine === 'raft' ? 'leader' : 'primary';
    const lines = servers.map((server, at) => {
      const note = server.id === leaderId ? `  (${title})` : noteOn(rows[at], title);
      return `  server ${server.id}  ${address(server)}${note}${furtherListeners(server, rows[at])}`;
    });
    const serving = servers.flatMap(({ hostname: host }, at) => {
      const row = rows[at];
      return row?.up === true && serves(row) ? [{ host, listeners: row.listeners }] : [];
    });
    return [
      `kvraft is running ${counted(servers.length, 'server')}, data in ${path}; server ${leaderId} is the ${title}.`,
      ...lines,
      ...monitors.map(({ id, hostname, port }) => `  monitor ${id}  ${hostname}:${port}`),
      ...this.#unlistedVoters(rows),
      '',
      `You can connect to ${serving.length === servers.length ? 'any server' : 'the other servers'}. In another shell, try:`,
      `  ${this.#printed('status')}`,
      `  ${this.#printed('put greeting hello')}`,
      ...firstSteps(serving, this.#config.tls),
      'Ctrl-C stops all servers.',
    ].join('\n');
  }

  /** The first call shuts the servers down gracefully. A second call kills them. */
  #stop(): void {
    const signal = this.#isStopping ? 'SIGKILL' : 'SIGTERM';
    this.#stopped.abort();
    for (const child of this.#children.values()) {
      // On Windows every signal kills the process, so request a graceful shutdown by closing the IPC channel.
      if (IS_WINDOWS && signal === 'SIGTERM') child.disconnect();
      else child.kill(signal);
    }
  }
}

/** A server can serve clients once it knows the leader. */
const serves = (row: StatusRow | undefined): boolean => row?.up === true && row.leaderId !== null;

function noteOn(row: StatusRow | undefined, title: string): string {
  if (row?.up !== true) return '  (not responding)';
  return serves(row) ? '' : `  (waiting ${row.waiting || `for the ${title}`})`;
}

const address = ({ hostname, clientPort }: ServerConfig): string => `${hostname}:${clientPort}`;

/** The ports after the ClientPort. A running server may have more than its configuration. */
const furtherListeners = ({ listeners }: ServerConfig, row: StatusRow | undefined): string =>
  (row?.up === true
    ? row.listeners
    : listeners.map((listener) => ({ ...listener, name: listenerName(listener) }))
  )
    .slice(1)
    .map(({ name, port }) => `  ${name}:${port}`)
    .join('');
