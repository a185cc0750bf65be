import { cpuSecondsOf } from '../load/cpu-time.ts';
import type { System } from './system.ts';

/** A system is at rest when its servers together use less than this share of a core. */
const REST_CORES_MAX = 0.15;
const REST_WINDOW_MS = 500;
/** So many windows in a row: what follows a load may begin two or three seconds after it. */
const REST_WINDOWS = 7;
const REST_PATIENCE_MS = 30_000;

/** The servers may have more work behind them than the answers show: checkpoints, compactions. */
export async function rest(systems: readonly System[]): Promise<void> {
  const used = (): number[] => systems.map(({ pids }) => cpuSecondsOf(pids));
  const end = performance.now() + REST_PATIENCE_MS;
  let windows = 0;
  for (let before = used(); windows < REST_WINDOWS && performance.now() < end;) {
    await new Promise((resolve) => setTimeout(resolve, REST_WINDOW_MS));
    const now = used();
    const mostSeconds = Math.max(...now.map((seconds, at) => seconds - (before[at] ?? 0)));
    windows = mostSeconds / (REST_WINDOW_MS / 1000) <= REST_CORES_MAX ? windows + 1 : 0;
    before = now;
  }
}
