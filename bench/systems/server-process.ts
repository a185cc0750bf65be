import { spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import { delimiter, dirname } from 'node:path';

/** All running servers, which are killed when the benchmark exits. */
const running = new Set<ChildProcess>();
process.on('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

/** A server process of any system. Its output goes to a file. */
export class ServerProcess {
  readonly #command: string;
  readonly #args: readonly string[];
  readonly #logFile: string;
  readonly #env: NodeJS.ProcessEnv;
  #child: ChildProcess | null = null;
  /** A command that runs the server under its own process ID, from the next start. */
  launcher: readonly string[] = [];

  constructor(command: string, args: readonly string[], logFile: string, env = process.env) {
    this.#command = command;
    this.#args = args;
    this.#logFile = logFile;
    this.#env = env;
  }

  get pid(): number {
    const pid = this.#child?.pid;
    if (pid === undefined) throw new Error(`${this.#command} is not running`);
    return pid;
  }

  get isRunning(): boolean {
    return this.#child !== null;
  }

  start(): void {
    const log = openSync(this.#logFile, 'a');
    const [program = '', ...args] = [...this.launcher, this.#command, ...this.#args];
    const child = spawn(program, args, { stdio: ['ignore', log, log], env: this.#env });
    closeSync(log);
    this.#child = child;
    running.add(child);
    child.once('error', () => undefined);
    child.once('exit', () => {
      running.delete(child);
      if (this.#child === child) this.#child = null;
    });
  }

  /** Sends a signal and waits for the process to exit. Does nothing if it has already exited. */
  async kill(signal: NodeJS.Signals): Promise<void> {
    const child = this.#child;
    if (child === null) return;
    const exit = once(child, 'exit');
    child.kill(signal);
    await exit;
  }

  /** Waits for a process that was killed externally to exit. */
  async ended(): Promise<void> {
    if (this.#child !== null) await once(this.#child, 'exit');
  }

  /** The tail of the server's output. */
  log(): string {
    return readFileSync(this.#logFile, 'utf8').slice(-2_000);
  }
}

/** The environment in which `node` is this program. The `kvraft` command runs the first `node` on the PATH. */
export const environmentWith = (node: string | undefined): NodeJS.ProcessEnv => ({
  ...process.env,
  ...(node && { PATH: dirname(node) + delimiter + process.env['PATH'] }),
});

/** The output of a command, or null if it is not installed. */
export function outputOf(command: string, ...args: string[]): string | null {
  const { status, stdout } = spawnSync(command, args, { encoding: 'utf8' });
  return status === 0 ? stdout : null;
}
