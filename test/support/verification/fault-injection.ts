import assert from 'node:assert/strict';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import type { Clock } from '#dist/base/clock.js';
import { messageOf } from '#dist/common/errors.js';
import { createPrng, type Prng } from '#dist/base/prng.js';

/*
 * Fault injection for the code that the simulator replaces: real files, LMDB and threads.
 *
 * `exploreFaults` runs a scenario once and records its steps: each call of node:fs inside its directory, and each operation
 * that it passes to `Trial.step`. It then runs the scenario again for every step and every fault:
 *
 * - fail: the step returns an I/O error.
 * - delay: the step starts only when everything else is idle.
 * - each interruption that the scenario names, such as an abort or a close, twice: while the step is delayed, and
 *   immediately before its callback.
 *
 * Synchronous steps can only fail. Every trial must finish without an uncaught exception, without closing a descriptor that is
 * in use, and without leaving a step, a timer or a descriptor behind. The scenario checks its own data and error reports.
 *
 * FAULT_SEED selects the error codes. FAULT=<text> runs only the faults whose description contains the text.
 */

export interface Scenario<Interruption extends string> {
  readonly interruptions: readonly Interruption[];
  run(trial: Trial<Interruption>): Promise<void>;
}

interface Fault {
  /** The operation, its relative path and its occurrence: `fsync state-2/files #1`. */
  readonly step: string;
  readonly action: 'fail' | 'delay' | 'run';
  readonly interruption?: string;
}

const SEED = Number(process.env['FAULT_SEED'] ?? 1);
/** Virtual time skips to timers up to this long, such as retries. Longer ones are timeouts and never fire. */
const TIMER_MS_MAX = 2_000;
/** The event loop is idle after this many turns without a step. */
const IDLE_TURNS = 4;
const HANG_MS = 30_000;
const REPORTED_FAILURES_MAX = 3;

export async function exploreFaults<Interruption extends string>(
  scenario: Scenario<Interruption>,
): Promise<void> {
  const prng = createPrng(SEED);
  const restore = await interceptFileSystem();
  try {
    const baseline = new Trial<Interruption>(null, prng);
    await baseline.execute(scenario);
    const faults = [...baseline.steps]
      .flatMap(([step, isAsync]) => faultsAt(step, isAsync, scenario.interruptions))
      .filter((fault) => describe(fault).includes(process.env['FAULT'] ?? ''));
    assert.ok(baseline.steps.size > 0, 'the scenario has steps');
    const failures: string[] = [];
    let reached = 0;
    for (const fault of faults) {
      const trial = new Trial<Interruption>(fault, prng);
      await trial.execute(scenario).catch((error: unknown) => {
        failures.push(`${describe(fault)}: ${messageOf(error)}`);
      });
      if (trial.steps.has(fault.step)) reached++;
      if (failures.length === REPORTED_FAILURES_MAX) break;
    }
    if (failures.length > 0) assert.fail(`FAULT_SEED=${SEED}\n${failures.join('\n')}`);
    // Concurrent I/O completes in any order, so a few steps do not occur in every run.
    assert.ok(reached >= 0.8 * faults.length, `only ${reached} of ${faults.length} faults were injected`);
  } finally {
    restore();
  }
}

function faultsAt(step: string, isAsync: boolean, interruptions: readonly string[]): Fault[] {
  if (!isAsync) return [{ step, action: 'fail' }];
  return [
    { step, action: 'fail' },
    { step, action: 'delay' },
    ...interruptions.flatMap((interruption): Fault[] => [
      { step, action: 'delay', interruption },
      { step, action: 'run', interruption },
    ]),
  ];
}

const describe = ({ step, action, interruption }: Fault): string =>
  `${action} ${step}${interruption === undefined ? '' : ` and ${interruption}`}`;

/** One run of a scenario, with at most one fault. */
export class Trial<Interruption extends string = string> {
  /** In memory where possible: thousands of syncs would take minutes on a disk. */
  readonly folder = fs.realpathSync(
    fs.mkdtempSync(`${fs.existsSync('/dev/shm') ? '/dev/shm' : tmpdir()}/kvraft-faults-`),
  );
  /** The steps so far, and whether each is asynchronous. */
  readonly steps = new Map<string, boolean>();
  /** The step that was made to fail; null if none was. */
  failedStep: string | null = null;
  /** The error code with which that step failed. */
  failedCode: string | undefined;
  interruption: Interruption | null = null;
  /** Open descriptors inside the directory, with their relative paths and the number of operations in flight. */
  readonly descriptors = new Map<number, { path: string; users: number }>();
  readonly #fault: Fault | null;
  readonly #prng: Prng;
  readonly #occurrences = new Map<string, number>();
  readonly #inFlight = new Set<{ readonly name: string }>();
  readonly #timers = new Set<{
    readonly atMs: number;
    readonly delayMs: number;
    readonly fire: () => void;
  }>();
  readonly #conditions = new Set<() => void>();
  #handlers: Record<Interruption, () => void> | null = null;
  #delayed: { readonly untilMs: number; readonly start: () => void } | null = null;
  #nowMs = 0;
  #idleTurns = 0;
  #violation: Error | null = null;
  #wake = (): void => undefined;

  readonly clock: Clock = {
    monotonicMs: () => this.#nowMs,
    wallMs: () => this.#nowMs,
    setTimer: (delayMs, fire) => {
      const timer = { atMs: this.#nowMs + delayMs, delayMs, fire };
      this.#timers.add(timer);
      return { cancel: () => void this.#timers.delete(timer) };
    },
    defer: (callback) => this.clock.nextTurn(callback),
    nextTurn: (callback) => {
      this.#idleTurns = 0;
      setImmediate(callback);
    },
  };

  constructor(fault: Fault | null, prng: Prng) {
    this.#fault = fault;
    this.#prng = prng;
  }

  /** Whether no step is in flight. */
  get isIdle(): boolean {
    return this.#inFlight.size === 0;
  }

  /** Runs the scenario's own synchronous file operations, which are not steps. */
  unobserved<T>(action: () => T): T {
    const handlers = this.#handlers;
    this.#handlers = null;
    const idleTurns = this.#idleTurns;
    try {
      return action();
    } finally {
      this.#handlers = handlers;
      this.#idleTurns = idleTurns;
    }
  }

  /** Ends the scenario's setup: faults are injected from now on. */
  begin(handlers: Record<Interruption, () => void>): void {
    this.#handlers = handlers;
  }

  /** Stops injecting faults, and asserts that the code under test, which has been closed, left nothing behind. */
  end(): void {
    this.#handlers = null;
    assert.deepEqual(
      [...this.#inFlight].map(({ name }) => name),
      [],
      'steps are in flight after the close',
    );
    assert.deepEqual(
      [...this.#timers].map(({ delayMs }) => delayMs),
      [],
      'timers are pending after the close',
    );
    assert.deepEqual(this.#openPaths(), [], 'descriptors are open after the close');
  }

  /** The condition is checked in every turn, and before any timer fires. */
  readonly until = (condition: () => boolean): Promise<void> =>
    new Promise((resolve) => {
      const check = (): void => {
        if (!condition()) return;
        this.#conditions.delete(check);
        resolve();
      };
      this.#conditions.add(check);
      check();
    });

  /** Fails the trial without throwing, for callers whose exceptions the code under test would catch. */
  violate(error: Error): void {
    this.#violation ??= error;
    this.#wake();
  }

  /** An asynchronous step. `start` performs it and passes `finish` the code that delivers its result. */
  step(
    label: string,
    start: (finish: (deliver: () => void) => void) => void,
    fail: (error: Error) => void,
  ): void {
    const step = { name: label };
    const fault = this.#faultAt(label, true);
    this.#inFlight.add(step);
    const finish = (deliver: () => void): void => {
      if (fault?.action === 'run') this.#interrupt(fault);
      this.#inFlight.delete(step);
      this.#idleTurns = 0;
      this.#wake();
      deliver();
    };
    if (fault?.action === 'fail') setImmediate(() => finish(() => fail(this.#errorFor(fault))));
    else if (fault?.action !== 'delay') start(finish);
    else {
      this.#delayed = { untilMs: this.#nowMs + TIMER_MS_MAX, start: () => start(finish) };
      setImmediate(() => this.#interrupt(fault));
    }
  }

  /** Like `step`, for an operation that returns a promise. */
  promisedStep<T>(label: string, perform: () => Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const start = (finish: (deliver: () => void) => void): void => {
        const result = perform();
        const settle = (): void => finish(() => resolve(result));
        result.then(settle, settle);
      };
      this.step(label, start, reject);
    });
  }

  /** A synchronous step: throws if it is the one to fail. */
  syncStep(label: string): void {
    const fault = this.#faultAt(label, false);
    if (fault !== null) throw this.#errorFor(fault);
  }

  /** The relative path of a file or descriptor; null if it is outside the directory. */
  pathOf(target: unknown): string | null {
    if (typeof target === 'number') return this.descriptors.get(target)?.path ?? null;
    if (typeof target !== 'string' || !target.startsWith(this.folder)) return null;
    return target.slice(this.folder.length + 1) || '.';
  }

  async execute(scenario: Scenario<Interruption>): Promise<void> {
    activate(this);
    process.setUncaughtExceptionCaptureCallback((error) =>
      this.violate(new Error(`uncaught: ${messageOf(error)}`)),
    );
    const hang = setTimeout(() => this.violate(new Error('the scenario hangs')), HANG_MS);
    let isDone = false;
    scenario.run(this).then(
      () => (isDone = true),
      (error: Error) => this.violate(error),
    );
    try {
      await this.#drive(() => isDone && this.isIdle);
    } finally {
      clearTimeout(hang);
      process.setUncaughtExceptionCaptureCallback(null);
      activate(null);
      fs.rmSync(this.folder, { recursive: true, force: true });
    }
  }

  /** Whenever everything is idle, fires the next timer or starts the delayed step. */
  async #drive(isDone: () => boolean): Promise<void> {
    for (;;) {
      await nextTurn();
      if (this.#violation !== null) throw this.#violation;
      if (isDone()) return;
      for (const check of this.#conditions) check();
      if (this.#inFlight.size > (this.#delayed === null ? 0 : 1)) {
        await new Promise<void>((resolve) => (this.#wake = resolve));
      } else if (++this.#idleTurns > IDLE_TURNS) await this.#advance();
    }
  }

  async #advance(): Promise<void> {
    const [timer] = [...this.#timers]
      .filter(({ delayMs }) => delayMs <= TIMER_MS_MAX)
      .sort((a, b) => a.atMs - b.atMs);
    const delayed = this.#delayed;
    if (timer !== undefined && timer.atMs <= (delayed?.untilMs ?? Infinity)) {
      this.#timers.delete(timer);
      this.#nowMs = Math.max(this.#nowMs, timer.atMs);
      this.clock.nextTurn(() => undefined);
      return timer.fire();
    }
    // Let sockets and LMDB make progress, because their I/O is not intercepted as steps.
    await sleep(1);
    this.#delayed = delayed === null ? this.#delayed : null;
    delayed?.start();
  }

  #faultAt(label: string, isAsync: boolean): Fault | null {
    this.#idleTurns = 0;
    if (this.#handlers === null) return null;
    const occurrence = (this.#occurrences.get(label) ?? 0) + 1;
    this.#occurrences.set(label, occurrence);
    const step = `${label} #${occurrence}`;
    this.steps.set(step, isAsync);
    return this.#fault?.step === step ? this.#fault : null;
  }

  #interrupt({ interruption }: Fault): void {
    if (interruption === undefined || this.#handlers === null) return;
    this.interruption = interruption as Interruption;
    this.#idleTurns = 0;
    this.#handlers[this.interruption]();
  }

  #errorFor({ step }: Fault): Error {
    this.failedStep = step;
    const codes = step.startsWith('open') ? ['EMFILE', 'ENOSPC', 'EIO'] : ['ENOSPC', 'EIO'];
    const code = codes[this.#prng.below(codes.length)];
    this.failedCode = code;
    return Object.assign(new Error(`${code}: injected`), { code });
  }

  /** On Linux this includes what native code has opened. */
  #openPaths(): string[] {
    if (!fs.existsSync('/proc/self/fd')) return [...this.descriptors.values()].map(({ path }) => path);
    return fs.readdirSync('/proc/self/fd').flatMap((descriptor) => {
      try {
        return this.pathOf(fs.readlinkSync(`/proc/self/fd/${descriptor}`)) ?? [];
      } catch {
        // This was the descriptor of the directory listing itself, which is closed by now.
        return [];
      }
    });
  }
}

type Call = (this: unknown, ...parameters: unknown[]) => unknown;
type Interceptor = (
  trial: Trial,
  path: string,
  call: (parameters: unknown[]) => unknown,
  parameters: unknown[],
) => unknown;

let active: Trial | null = null;
const activate = (trial: Trial | null): void => void (active = trial);

const SYNC_CALLS = [
  'open',
  'read',
  'write',
  'writev',
  'writeFile',
  'fsync',
  'fdatasync',
  'ftruncate',
  'mkdir',
  'rename',
  'unlink',
  'rm',
];
const CALLBACK_CALLS = ['open', 'writev', 'fsync', 'fdatasync', 'ftruncate', 'statfs'];
const PROMISE_CALLS = ['open', 'stat', 'rename', 'rm'];
const HANDLE_CALLS = ['write', 'appendFile', 'read', 'stat', 'sync'];

/** Turns the node:fs calls that concern the active trial into steps. Returns a function that undoes this. */
async function interceptFileSystem(): Promise<() => void> {
  const handle = await fs.promises.open(process.execPath);
  await handle.close();
  const restores: (() => void)[] = [];
  /** Node.js implements some calls with others, which are not steps of their own. */
  let isNested = false;
  const intercept = (owner: object, name: string, interceptor: Interceptor): void => {
    const calls = owner as Record<string, Call>;
    const original = calls[name] as Call;
    restores.push(() => (calls[name] = original));
    calls[name] = function (...parameters) {
      const target = owner === fs || owner === fs.promises ? parameters[0] : (this as { fd: number }).fd;
      const path = isNested ? null : (active?.pathOf(target) ?? null);
      if (active === null || path === null) return original.apply(this, parameters);
      const call = (actual: unknown[]): unknown => {
        isNested = true;
        try {
          return original.apply(this, actual);
        } finally {
          isNested = false;
        }
      };
      return interceptor(active, path, call, parameters);
    };
  };
  for (const name of SYNC_CALLS) intercept(fs, `${name}Sync`, syncInterceptor(name));
  for (const name of CALLBACK_CALLS) intercept(fs, name, callbackInterceptor(name));
  for (const name of ['close', 'closeSync']) intercept(fs, name, closeInterceptor);
  for (const name of PROMISE_CALLS) intercept(fs.promises, name, promiseInterceptor(name));
  for (const name of HANDLE_CALLS)
    intercept(Object.getPrototypeOf(handle) as object, name, promiseInterceptor(name));
  syncBuiltinESMExports();
  return () => {
    for (const restore of restores) restore();
    syncBuiltinESMExports();
  };
}

const syncInterceptor =
  (name: string): Interceptor =>
  (trial, path, call, parameters) => {
    trial.syncStep(`${name}Sync ${path}`);
    const result = call(parameters);
    if (name === 'open') trial.descriptors.set(result as number, { path, users: 0 });
    for (const descriptor of name === 'rename' ? trial.descriptors.values() : []) {
      if (descriptor.path === path) descriptor.path = trial.pathOf(parameters[1]) ?? path;
    }
    return result;
  };

const callbackInterceptor =
  (name: string): Interceptor =>
  (trial, path, call, parameters) => {
    const descriptor = trial.descriptors.get(parameters[0] as number) ?? { users: 0 };
    descriptor.users++;
    const deliver = (...results: unknown[]): void => {
      descriptor.users--;
      if (name === 'open' && results[0] === null)
        trial.descriptors.set(results[1] as number, { path, users: 0 });
      (parameters.at(-1) as Call)(...results);
    };
    trial.step(
      `${name} ${path}`,
      (finish) =>
        call([...parameters.slice(0, -1), (...results: unknown[]) => finish(() => deliver(...results))]),
      deliver,
    );
  };

/** The system may give a closed descriptor to another file before the thread pool uses it. */
const closeInterceptor: Interceptor = (trial, path, call, [descriptor, done]) => {
  if (trial.descriptors.get(descriptor as number)?.users !== 0)
    trial.violate(new Error(`${path} is closed while in use`));
  trial.descriptors.delete(descriptor as number);
  return call([descriptor, done]);
};

const promiseInterceptor =
  (name: string): Interceptor =>
  async (trial, path, call, parameters) => {
    const result = await trial.promisedStep(`${name} ${path}`, () => call(parameters) as Promise<unknown>);
    if (name !== 'open') return result;
    const handle = result as fs.promises.FileHandle;
    const { fd } = handle;
    const close = handle.close.bind(handle);
    trial.descriptors.set(fd, { path, users: 0 });
    // Even a close that fails releases the descriptor.
    handle.close = async () => {
      if (handle.fd === fd) trial.descriptors.delete(fd);
      const closed = close();
      await trial.promisedStep(`close ${path}`, () => closed).finally(() => closed);
    };
    return handle;
  };
