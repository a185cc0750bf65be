import { cpuSecondsOf } from '#test/support/process-usage.js';
import type { System } from './system.ts';

/** A system is idle when its servers together use less than this fraction of a core. */
const IDLE_CORES_MAX = 0.15;
const IDLE_WINDOW_MS = 500;
/** Consecutive idle windows required. Background work can start two or three seconds after a load. */
const IDLE_WINDOWS = 7;
const IDLE_TIMEOUT_MS = 30_000;

/** Waits until the systems have finished background work, such as checkpoints and compactions. */
export async function rest(systems: readonly System[]): Promise<void> {
  const used = (): number[] => systems.map(({ pids }) => cpuSecondsOf(pids));
  const end = performance.now() + IDLE_TIMEOUT_MS;
  let windows = 0;
  for (let before = used(); windows < IDLE_WINDOWS && performance.now() < end;) {
    await new Promise((resolve) => setTimeout(resolve, IDLE_WINDOW_MS));
    const now = used();
    const mostSeconds = Math.max(...now.map((seconds, at) => seconds - (before[at] ?? 0)));
    windows = mostSeconds / (IDLE_WINDOW_MS / 1000) <= IDLE_CORES_MAX ? windows + 1 : 0;
    before = now;
  }
}
