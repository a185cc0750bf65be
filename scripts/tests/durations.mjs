// How long each job took in each pass, as `--record` has written it to durations.json. The runner starts the longest jobs
// first, because one that started late would still run when all others have finished.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const file = join(import.meta.dirname, 'durations.json');
const recorded = JSON.parse(readFileSync(file, 'utf8'));

const secondsOf = (pass, job) => recorded[pass.name]?.[job.name];

/** A job without a record comes first, because it may be long. */
export function longestFirst(pass, jobs) {
  const rank = (job) => secondsOf(pass, job) ?? Number.MAX_SAFE_INTEGER;
  return jobs.toSorted((a, b) => rank(b) - rank(a));
}

/** Gives each job to the lane that is free first, as the runner does. Returns the jobs and the seconds of each lane. */
export function lanesOf(pass, jobs, count) {
  const lanes = Array.from({ length: count }, () => ({ jobs: [], seconds: 0 }));
  for (const job of longestFirst(pass, jobs)) {
    const lane = lanes.reduce((first, other) => (other.seconds < first.seconds ? other : first));
    lane.jobs.push(job);
    lane.seconds += secondsOf(pass, job) ?? 1;
  }
  return lanes;
}

/** The expected duration of a pass, in words. */
export function estimateOf(pass, jobs) {
  const minutes = Math.max(...lanesOf(pass, jobs, pass.concurrency).map(({ seconds }) => seconds)) / 60;
  const unknown = jobs.filter((job) => secondsOf(pass, job) === undefined).length;
  return `about ${minutes.toFixed(1)} min${unknown === 0 ? '' : `, and ${unknown} jobs without a record`}`;
}

/** Records the jobs that have passed, and drops those that are not among the pass's `jobs` any longer. */
export function record(pass, jobs, results) {
  const passed = results.filter(({ problems }) => problems.length === 0);
  const latest = (job) => passed.find(({ name }) => name === job.name)?.seconds ?? secondsOf(pass, job);
  const known = jobs.filter((job) => latest(job) !== undefined);
  recorded[pass.name] = Object.fromEntries(known.map((job) => [job.name, Math.ceil(latest(job))]));
  writeFileSync(file, `${JSON.stringify(recorded, null, 2)}\n`);
}
