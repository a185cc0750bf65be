// Decides when each job starts. A job declares what it needs (scripts/tests/tiers.mjs):
// - `cores`: the cores that it keeps busy on average. With `Infinity`, it runs alone.
// - `disk`: its share of the real disk. With 0, its files are in memory.
// - `isBackground`: it runs in virtual time, so it can use what a job that runs alone leaves idle, at the lowest priority.

/** Absorbs rounding, so that three thirds fit. */
const EPSILON = 1e-9;

export const isAlone = ({ needs }) => needs.cores === Infinity;
const isBackground = ({ needs }) => needs.isBackground === true;
const isShared = (job) => !isAlone(job) && !isBackground(job);

function fits(job, others, cores) {
  const total = (resource) => [job, ...others].reduce((sum, { needs }) => sum + needs[resource], 0);
  return others.length === 0 || (total('cores') <= cores + EPSILON && total('disk') <= 1 + EPSILON);
}

/**
 * Returns the first of the `waiting` jobs that can start beside the `running` ones, if any. The jobs that share the machine
 * come first. They leave no idle time, so a background job would starve beside them.
 */
export function nextJob(waiting, running, cores) {
  const foreground = running.filter((job) => !isBackground(job));
  const first = (isKind, others) => waiting.find((job) => isKind(job) && fits(job, others, cores));
  if (waiting.some(isShared)) return first(isShared, foreground);
  return first(isAlone, foreground) ?? first(isBackground, running.filter(isBackground));
}

/** Runs the jobs in the order of `nextJob`, until all have ended or `isOver()`. */
export async function runQueue(jobs, cores, run, isOver) {
  const waiting = [...jobs];
  const running = new Map();
  for (;;) {
    const job = isOver() ? undefined : nextJob(waiting, [...running.keys()], cores);
    if (job !== undefined) {
      waiting.splice(waiting.indexOf(job), 1);
      running.set(
        job,
        run(job).then(() => running.delete(job)),
      );
    } else if (running.size > 0) await Promise.race(running.values());
    else return;
  }
}

/** The seconds that the queue takes if every job takes its own `seconds`. */
export function secondsOfQueue(jobs, cores) {
  const waiting = [...jobs];
  const ends = new Map();
  let now = 0;
  while (waiting.length > 0 || ends.size > 0) {
    const job = nextJob(waiting, [...ends.keys()], cores);
    if (job !== undefined) {
      waiting.splice(waiting.indexOf(job), 1);
      ends.set(job, now + (job.seconds ?? 0));
    } else {
      now = Math.min(...ends.values());
      for (const [each, end] of ends) if (end === now) ends.delete(each);
    }
  }
  return now;
}
