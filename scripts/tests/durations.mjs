// How long each job took in each pass, as `--record` has written it to durations.json. The runner starts the longest jobs
// first, because one that started late would still run when all others have finished.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const file = join(import.meta.dirname, 'durations.json');
const recorded = JSON.parse(readFileSync(file, 'utf8'));

export const recordedSeconds = (pass, name) => recorded[pass.name]?.[name];

/** A job without a record comes first, because it may be long. */
export function longestFirst(jobs) {
  const rank = (job) => job.seconds ?? Number.MAX_SAFE_INTEGER;
  return jobs.toSorted((a, b) => rank(b) - rank(a));
}

/** Divides jobs into `count` shards of about the same duration. */
export function shardsOf(jobs, count) {
  const shards = Array.from({ length: count }, () => ({ jobs: [], seconds: 0 }));
  for (const job of longestFirst(jobs)) {
    const shard = shards.reduce((first, other) => (other.seconds < first.seconds ? other : first));
    shard.jobs.push(job);
    shard.seconds += job.seconds ?? 1;
  }
  return shards.map((shard) => shard.jobs);
}

/** Records the results that have passed, and drops the jobs that are not among the pass's `jobs` any longer. */
export function record(pass, jobs, results) {
  const passed = results.filter((result) => result.passName === pass.name && result.problems.length === 0);
  const latest = (job) => passed.find(({ name }) => name === job.name)?.seconds ?? job.seconds;
  const known = jobs.filter((job) => latest(job) !== undefined);
  recorded[pass.name] = Object.fromEntries(known.map((job) => [job.name, Math.ceil(latest(job))]));
  writeFileSync(file, `${JSON.stringify(recorded, null, 2)}\n`);
}
