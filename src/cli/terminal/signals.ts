import { constants } from 'node:os';
import { basename } from 'node:path';

/**
 * The catchable signals that terminate a process by default (see signal(7)). Node.js reserves SIGUSR1 for its debugger.
 */
export const ENDING_SIGNALS = (
  [
    ...['SIGHUP', 'SIGINT', 'SIGQUIT', 'SIGTERM', 'SIGUSR2', 'SIGALRM'],
    ...['SIGVTALRM', 'SIGXCPU', 'SIGIO', 'SIGPWR', 'SIGSTKFLT'],
  ] as NodeJS.Signals[]
).filter((signal) => signal in constants.signals);

/** The signals with which a terminal, shell or supervisor asks a process to stop. */
export const STOP_SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const;

/** The exit code that shells report for a command killed by a signal. */
export const signalExitCode = (signal: NodeJS.Signals): number => 128 + constants.signals[signal];

/**
 * The signals that the parent set to be ignored, as `nohup` does. Node.js resets them at startup, so
 * `bin/kvraft.js` first reads them from proc(5). If Node.js was started directly, the only trace of `nohup`
 * is the shell's `_` variable.
 */
export const ignoredSignals: readonly NodeJS.Signals[] = (() => {
  const { KVRAFT_SIGNALS_IGNORED: ignored, _: called = '' } = process.env;
  // Child processes must not inherit the variable.
  delete process.env['KVRAFT_SIGNALS_IGNORED'];
  if (ignored === undefined) return basename(called) === 'nohup' ? ['SIGHUP'] : [];
  const mask = BigInt(`0x${ignored}`);
  return ENDING_SIGNALS.filter((signal) => (mask >> BigInt(constants.signals[signal] - 1)) & 1n);
})();

const unhandled = new Set<NodeJS.Signals>();

const ignore = (): void => undefined;

/** From now on, these signals have no effect, and `onSignals` leaves them out. */
export function ignoreSignals(signals: readonly NodeJS.Signals[]): void {
  for (const signal of signals) {
    unhandled.add(signal);
    process.off(signal, end).on(signal, ignore);
  }
}

/**
 * Exits on a signal. PID 1 in a container needs this handler, because the kernel does not deliver signals
 * that it has no handler for.
 */
const end = (signal: NodeJS.Signals): never => process.exit(signalExitCode(signal));

/** Installs the default signal handlers for all commands. Call it once, before anything else. */
export function prepareSignals(): void {
  ignoreSignals(ignoredSignals);
  if (process.pid === 1) for (const signal of notIgnored(STOP_SIGNALS)) process.on(signal, end);
}

/** Calls `callback` for each of these signals that is not ignored. Returns a function that removes the handlers. */
export function onSignals(
  signals: readonly NodeJS.Signals[],
  callback: (signal: NodeJS.Signals) => void,
): () => void {
  const own = notIgnored(signals);
  for (const signal of own) process.off(signal, end).on(signal, callback);
  return () => {
    for (const signal of own) process.off(signal, callback);
  };
}

/** Terminates this process with the signal's default action, so that a calling script also stops. */
export function endBy(signal: NodeJS.Signals): never {
  process.removeAllListeners(signal);
  process.kill(process.pid, signal);
  // PID 1 in a container survives the signal and must exit explicitly.
  return end(signal);
}

const notIgnored = (signals: readonly NodeJS.Signals[]): NodeJS.Signals[] =>
  signals.filter((signal) => !unhandled.has(signal));
