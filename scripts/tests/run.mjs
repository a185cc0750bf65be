// Runs jobs (scripts/tests/tiers.mjs), and prints their results.
import { mkdirSync, mkdtempDisposableSync, readdirSync, rmSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { longestFirst } from './durations.mjs';
import { runJob } from './job.mjs';
import { isAlone, runQueue, secondsOfQueue } from './queue.mjs';

const RUNS = join(import.meta.dirname, '..', '..', '.build', 'runs');
const CORES = availableParallelism();
const SLOWEST_SHOWN = 10;

/** The name of a pass, and the variables that are needed to repeat it. */
function describe({ name, env = {} }) {
  const variables = Object.entries(env).map(([variable, value]) => `, with ${variable}=${value}`);
  return `${name} tests${variables.join('')}`;
}

const timed = ({ seconds, name }) => `${seconds.toFixed(1).padStart(8)} s  ${name}`;

/** What the jobs of one run share, such as images. An interrupted run leaves it behind, so a later one removes it. */
function newRunDirectory() {
  mkdirSync(RUNS, { recursive: true });
  for (const name of readdirSync(RUNS))
    if (!isRunning(Number.parseInt(name))) rmSync(join(RUNS, name), { recursive: true, force: true });
  return mkdtempDisposableSync(join(RUNS, `${process.pid}-`));
}

function isRunning(pid) {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return error.code === 'EPERM';
  }
}

/** The expected duration of these jobs, in words. */
export function estimateOf(jobs) {
  const minutes = secondsOfQueue(longestFirst(jobs), CORES) / 60;
  const unknown = jobs.filter((job) => job.seconds === undefined).length;
  return `about ${minutes.toFixed(1)} min${unknown === 0 ? '' : `, and ${unknown} jobs without a record`}`;
}

/**
 * Returns the results of the finished jobs, and the jobs that `deadlineMs` has cut off. A job whose result is in the
 * `journal` does not run again, even if it failed: a test that passes only when it is repeated has found a fault.
 */
export async function runJobs(jobs, { allowsSkips, isVerbose, journal, deadlineMs = Infinity }) {
  const results = new Map();
  for (const job of jobs) {
    const result = journal?.find(job);
    if (result !== undefined) results.set(job, result);
  }
  const unfinished = () => jobs.filter((job) => !results.has(job));
  console.log(`\n${unfinished().length} of ${jobs.length} jobs to run: ${estimateOf(unfinished())}`);
  const isLive = isVerbose && (jobs.length === 1 || jobs.every(isAlone));
  using runDirectory = newRunDirectory();

  const run = async (job) => {
    const { timeoutMinutes = 15 } = job.pass;
    let output = '';
    const onOutput = (text) => {
      output += text;
      if (isLive) process.stdout.write(text);
    };
    const timeoutMs = Math.min(timeoutMinutes * 60_000, deadlineMs - Date.now());
    const result = {
      passName: job.pass.name,
      conditions: describe(job.pass),
      ...(await runJob(job, { timeoutMs, allowsSkips, onOutput, runDirectory: runDirectory.path })),
    };
    if (result.hasTimedOut && timeoutMs === timeoutMinutes * 60_000)
      result.problems.push(`timed out after ${timeoutMinutes} minutes`);
    const hasFailed = result.problems.length > 0;
    if (result.hasTimedOut && !hasFailed) return;
    if (!isLive && (isVerbose || hasFailed)) process.stdout.write(output);
    console.log(`${hasFailed ? 'FAILED' : 'ok    '}${timed(result)} (${job.pass.name})`);
    results.set(job, result);
    journal?.add(job, result, output);
  };
  await runQueue(longestFirst(unfinished()), CORES, run, () => Date.now() >= deadlineMs);
  return { results: [...results.values()], unfinished: unfinished() };
}

/** Prints the summary of a run. Returns whether all jobs have passed. */
export function summarize(results) {
  for (const [what, all] of Object.entries({
    jobs: results,
    tests: results.flatMap(({ slowTests }) => slowTests),
  })) {
    if (all.length > 0) console.log(`\nslowest ${what}:`);
    for (const each of all.toSorted((a, b) => b.seconds - a.seconds).slice(0, SLOWEST_SHOWN))
      console.log(timed(each));
  }
  for (const { conditions, name, notices, problems } of results) {
    for (const notice of notices) console.log(notice);
    if (problems.length > 0) console.log([`FAILED: ${name} (${conditions})`, ...problems].join('\n  '));
  }
  const sum = (count) => results.reduce((total, result) => total + count(result), 0);
  const cpuSeconds = sum((result) => result.cpuSeconds ?? 0);
  if (cpuSeconds > 0) console.log(`\nprocessor time: ${cpuSeconds.toFixed(0)} s`);
  const failed = sum(({ problems }) => problems.length);
  console.log(
    `${sum(({ passed }) => passed)} passed, ${failed} failed, ${sum(({ skipped }) => skipped)} skipped`,
  );
  return failed === 0;
}
