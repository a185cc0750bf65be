import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';

const KVRAFT = join(import.meta.dirname, '..', '..', '..', 'bin', 'kvraft.js');
const TIMEOUT_MS = 30_000;

export interface CommandResult {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** The lines with which servers and commands correctly report that the machine was slow. */
const DELAY_NOTICE =
  /^.*(a log write is taking too long|bootstrapping a new cluster without|is not responding: retrying$|^still waiting: ).*\n/gm;

/** Removes the notices that depend on the machine's load from a program's output. */
export const withoutDelayNotices = (output: string): string => output.replace(DELAY_NOTICE, '');

/** Overrides for a child process's environment. */
export interface Surroundings {
  readonly cwd?: string;
  /** Variables to add to those of this process. */
  readonly env?: Readonly<Record<string, string>>;
  /** The path of a different Node.js executable. */
  readonly runtime?: string;
  /** The content of standard input. */
  readonly input?: string | Uint8Array;
}

/** A running Node.js program and its output so far. */
export class Program {
  readonly process: ChildProcess;
  readonly #exit: Promise<unknown[]>;
  stdout = '';
  stderr = '';

  constructor(
    file: string,
    args: readonly string[],
    { cwd, env, input, runtime = process.execPath }: Surroundings = {},
  ) {
    this.process = spawn(runtime, [file, ...args], {
      stdio: [input === undefined ? 'ignore' : 'pipe', 'pipe', 'pipe'],
      cwd,
      env: { ...process.env, ...env },
    });
    this.#exit = once(this.process, 'close');
    // A program can exit before it reads its input.
    this.process.stdin?.on('error', () => undefined).end(input);
    this.process.stdout?.on('data', (chunk: Buffer) => (this.stdout += chunk.toString()));
    this.process.stderr?.on('data', (chunk: Buffer) => (this.stderr += chunk.toString()));
  }

  async ended(timeoutMs = TIMEOUT_MS): Promise<CommandResult> {
    // Kill a command that hangs, so that its test fails instead of blocking.
    const timeout = setTimeout(() => this[Symbol.dispose](), timeoutMs);
    const [code, signal] = (await this.#exit) as [number | null, NodeJS.Signals | null];
    clearTimeout(timeout);
    return { code, signal, stdout: this.stdout, stderr: this.stderr };
  }

  [Symbol.dispose](): void {
    this.process.kill('SIGKILL');
    // A child of the program can keep the pipes open, and the test with them.
    this.process.stdout?.destroy();
    this.process.stderr?.destroy();
  }
}

/** A running `kvraft` command. */
export class Command extends Program {
  constructor(...args: string[]) {
    super(KVRAFT, args);
  }
}

/** Runs a `kvraft` command to completion. */
export const kvraft = (...args: string[]): Promise<CommandResult> => new Command(...args).ended();

/** Starts a `kvraft` command in the given environment. */
export const commandIn = (surroundings: Surroundings, ...args: string[]): Program =>
  new Program(KVRAFT, args, surroundings);

/** Runs a `kvraft` command to completion in the given environment. */
export const kvraftIn = (surroundings: Surroundings, ...args: string[]): Promise<CommandResult> =>
  commandIn(surroundings, ...args).ended();

/** The problems with which servers correctly report that the machine is slow. */
const OF_SLOW_MACHINE = new Set(['disk-slow', 'server-throttled', 'recent-handover']);

/** Whether the output of `kvraft status` shows a cluster that has no other problem. */
export const isHealthyStatus = (output: string): boolean =>
  output.includes('the cluster version is') &&
  [...output.matchAll(/^(?:critical|warning|notice) \[(.*)\]$/gm)].every(([, code]) =>
    OF_SLOW_MACHINE.has(code!),
  );
