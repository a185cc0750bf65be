import { spawn } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { Command, type ParseOptionsResult } from 'commander';
import { orNull } from '../../base/or-null.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import type { HeldLock } from '../../client/index.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { poll } from '../../base/retry.ts';
import { clientExitCodes, withExitCodes } from '../program/help.ts';
import { foreignEnvironment } from '../memory/allocator.ts';
import { durationOption } from '../program/options.ts';
import { ENDING_SIGNALS, ignoredSignals, onSignals, signalExitCode } from '../terminal/signals.ts';
import { runOnKeys } from './command-keys.ts';
import { databaseOption } from './key-naming.ts';
import type { ClientSession } from '../connection/session.ts';

/** The time between SIGTERM and SIGKILL. */
const GRACE_MS = 5_000;
/** How long to wait for processes to exit after SIGKILL. */
const KILLED_MS_MAX = 1_000;
const POLL_MS = 20;

interface LockCommandOptions {
  readonly ttl: number;
  readonly wait?: number;
}

/** Stops parsing options at the first word of the command to run. All later words belong to that command. */
class LockCommand extends Command {
  override parseOptions(words: string[]): ParseOptionsResult {
    const { operands, unknown } = super.parseOptions(words);
    const [name, ...rest] = operands;
    if (name === undefined || unknown.length > 0) return { operands, unknown };
    const behind = super.parseOptions(rest);
    return { operands: [name, ...behind.operands], unknown: behind.unknown };
  }
}

export function registerLock(program: Command, session: ClientSession): void {
  const lock = new LockCommand('lock').copyInheritedSettings(program).passThroughOptions();
  program.addCommand(
    withExitCodes(lock, {
      ...clientExitCodes,
      0: 'success; once the command has run, its own exit code is returned',
      1: 'the lock was not acquired in time, or was lost',
    }),
  );
  session
    .addOptions(lock)
    .usage('[options] <name> [--] <command> [arguments…]')
    .summary('run under a lock')
    .description("run a command while holding a lock, and exit with the command's exit code")
    .argument('<name>', 'name of the lock: a key that exists while the lock is held')
    .argument('<command...>')
    .addOption(
      durationOption('--ttl <duration>', 'how soon the lock is released if this machine fails', '10s'),
    )
    .addOption(durationOption('--wait <duration>', 'give up if the lock is not acquired within this time'))
    .option('--client-name <name>', 'name under which the console shows this holder')
    .addOption(databaseOption())
    .addHelpText(
      'after',
      '\nThe command receives a fencing token in KVRAFT_FENCE. Writes that pass\n--fence "$KVRAFT_FENCE" are rejected once another client holds the lock.' +
        '\nIf the lock is lost, the command is terminated and the exit code is 1.',
    )
    .action((name: string, words: string[], { ttl, wait }: LockCommandOptions, command: Command) =>
      runOnKeys(session, command, async (client, interrupted, keys) => {
        const key = keys.stored(name);
        // A signal aborts only the wait for the lock. Once the command is running, it is terminated first and
        // the lock is released afterwards.
        const waiting = new AbortController();
        const giveUp = (): void => waiting.abort();
        interrupted.addEventListener('abort', giveUp, { once: true });
        const options = { ttl, signal: waiting.signal, ...(wait === undefined ? {} : { timeout: wait }) };
        try {
          return await client.lock(key, options, (lock) => {
            interrupted.removeEventListener('abort', giveUp);
            return runUnder(lock, key, words, interrupted);
          });
        } catch (error) {
          if (!isTaken(error)) throw error;
          console.error(`kvraft: ${keys.inMessage(messageOf(error))}`);
          return exitCodes.failed;
        }
      }),
    );
}

/** True if the wait timed out because another client held the lock. That is a negative result, not an outage. */
const isTaken = (error: unknown): boolean =>
  error instanceof KvraftError &&
  error.code === 'TIMEOUT' &&
  error.cause instanceof KvraftError &&
  error.cause.code === 'TIMEOUT';

/**
 * Runs the command and resolves with its exit code. If it had to be terminated, also waits for its descendants to exit.
 */
function runUnder(
  lock: HeldLock,
  name: string,
  words: readonly string[],
  interrupted: AbortSignal,
): Promise<number> {
  const env = { ...foreignEnvironment(), KVRAFT_FENCE: `${lock.fencingToken}:${name}` };
  const [file = '', ...args] = withIgnoredSignals(words);
  let ending: Promise<void> | null = null;
  const end = (): void => void (ending ??= terminateTree(child.pid));
  // Every terminating signal, even a repeated one, stops the command first, so that it never runs without the lock.
  const stopListening = onSignals(ENDING_SIGNALS, end);
  const child = spawn(file, args, { stdio: 'inherit', env });
  if (lock.signal.aborted || interrupted.aborted) end();
  lock.signal.addEventListener('abort', end, { once: true });
  return new Promise<number>((resolve, reject) => {
    child.on('error', (error) => {
      reject(
        new KvraftError('INVALID_ARGUMENT', `cannot run ${file}: ${messageOf(error)}`, { cause: error }),
      );
    });
    child.on('exit', (code, killedBy) => {
      const exitCode = code ?? (killedBy === null ? exitCodes.failed : signalExitCode(killedBy));
      void Promise.resolve(ending).then(() => resolve(exitCode));
    });
  }).finally(stopListening);
}

/**
 * Makes the command ignore the same signals as this process, for example under `nohup`. Node.js would reset
 * them for a child.
 */
function withIgnoredSignals(words: readonly string[]): readonly string[] {
  if (ignoredSignals.length === 0) return words;
  const names = ignoredSignals.map((signal) => signal.slice('SIG'.length)).join(' ');
  return ['sh', '-c', `trap '' ${names}; exec "$@"`, 'sh', ...words];
}

/** Terminates a process and its descendants, any of which may be doing the work, and resolves once they have exited. */
async function terminateTree(pid: number | undefined): Promise<void> {
  if (pid === undefined) return;
  let left = withDescendants([pid]);
  for (const [name, timeoutMs] of [
    ['SIGTERM', GRACE_MS],
    ['SIGKILL', KILLED_MS_MAX],
  ] as const) {
    for (const each of left) signal(each, name);
    await poll(() => (left = withDescendants(left)).size === 0, { delayMs: POLL_MS, timeoutMs });
  }
}

/**
 * Returns the given processes that are still running, and all their descendants. Without `/proc`, descendants
 * are not included.
 */
function withDescendants(pids: Iterable<number>): Set<number> {
  const children = new Map<number, number[]>();
  const running = new Set<number>();
  for (const { pid, parent } of processes()) {
    running.add(pid);
    children.set(parent, [...(children.get(parent) ?? []), pid]);
  }
  if (running.size === 0) return new Set([...pids].filter((pid) => signal(pid, 0)));
  const found = new Set(pids);
  for (const pid of found) for (const child of children.get(pid) ?? []) found.add(child);
  return new Set([...found].filter((pid) => running.has(pid)));
}

/** Yields all processes on this machine except zombies. A read can fail because its process has just exited. */
function* processes(): Generator<{ readonly pid: number; readonly parent: number }, undefined> {
  for (const name of orNull(() => readdirSync('/proc')) ?? []) {
    if (!/^\d+$/.test(name)) continue;
    // The name in parentheses can contain any character. The state and the parent ID follow it (see proc(5)).
    const stat = orNull(() => readFileSync(`/proc/${name}/stat`, 'latin1')) ?? '';
    const [state, parent] = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    if (parent !== undefined && state !== 'Z') yield { pid: Number(name), parent: Number(parent) };
  }
  return undefined;
}

/** Sends a signal and returns whether that succeeded. Signal 0 only tests whether the process exists. */
function signal(pid: number, name: NodeJS.Signals | 0): boolean {
  return orNull(() => process.kill(pid, name)) ?? false;
}
