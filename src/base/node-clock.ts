import type { Clock, Timer } from './clock.ts';

/*
 * Capture the real timers at load time, so that clients keep working when an application's tests install fake timers.
 */
const { setTimeout, clearTimeout, setImmediate } = globalThis;
const monotonicMs = performance.now.bind(performance);

/** Node fires a timer with a longer delay (about 25 days) immediately. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/**
 * Limits a delay for a timer of Node.js or of a library. A caller that must wait for the whole delay waits
 * again, or uses `nodeClock.setTimer`, which has no limit.
 */
export const timerDelay = (delayMs: number): number => Math.min(delayMs, TIMER_MS_MAX);

/** The real clock, backed by Node.js timers. */
export const nodeClock: Clock = {
  monotonicMs,
  wallMs: () => Date.now(),
  cpuMs() {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1_000;
  },
  setTimer(delayMs, callback): Timer {
    if (delayMs <= TIMER_MS_MAX) {
      const handle = setTimeout(callback, delayMs);
      return { cancel: () => clearTimeout(handle) };
    }
    let timer = nodeClock.setTimer(TIMER_MS_MAX, () => {
      timer = nodeClock.setTimer(delayMs - TIMER_MS_MAX, callback);
    });
    return { cancel: () => timer.cancel() };
  },
  defer(callback) {
    if (deferred.length === 0 && !isRunning) setImmediate(runDeferred);
    deferred.push(callback);
  },
  nextTurn(callback) {
    setImmediate(callback);
  },
};

/** After this many passes, the event loop polls for input before any more deferred callbacks run. */
const PASSES_MAX = 8;

/** The maximum time for which deferred callbacks yield to new connections. */
const HELD_MS_MAX = 50;

let deferred: (() => void)[] = [];
let isRunning = false;
/** The duration of the last run of deferred callbacks. */
let lastRunMs = 0;
/** Whether a connection was accepted since the last check. */
let hasAccepted = false;
/** The time until which the next run may be delayed, or null if it is not being delayed. */
let heldUntilMs: number | null = null;

/**
 * Reports that a client has connected, so more may be waiting. Node accepts one connection per event-loop
 * iteration, so under load, when iterations are long, clients would wait for seconds. Deferred callbacks are
 * therefore delayed while connections keep arriving, but for no longer than their last run took, which leaves
 * them half of the time.
 */
export function acceptedConnection(): void {
  hasAccepted = true;
}

function isHeld(): boolean {
  if (hasAccepted) {
    hasAccepted = false;
    const nowMs = monotonicMs();
    heldUntilMs ??= nowMs + Math.min(lastRunMs, HELD_MS_MAX);
    if (nowMs < heldUntilMs) return true;
  }
  heldUntilMs = null;
  return false;
}

/**
 * Runs the deferred callbacks, and those that they defer in turn. A request takes several such steps to reach
 * the log and the other servers, and each would otherwise cost an event-loop iteration.
 */
function runDeferred(): void {
  if (isHeld()) {
    setImmediate(runDeferred);
    return;
  }
  const startMs = monotonicMs();
  isRunning = true;
  let callbacks: (() => void)[] = [];
  let at = 0;
  try {
    for (let pass = 0; pass < PASSES_MAX && deferred.length > 0; pass++) {
      callbacks = deferred;
      deferred = [];
      for (at = 0; at < callbacks.length;) callbacks[at++]?.();
    }
  } finally {
    isRunning = false;
    lastRunMs = monotonicMs() - startMs;
    // A callback threw. Requeue the rest in case the process survives.
    if (at < callbacks.length) deferred = [...callbacks.slice(at), ...deferred];
    if (deferred.length > 0) setImmediate(runDeferred);
  }
}
