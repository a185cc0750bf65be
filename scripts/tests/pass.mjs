// Runs the jobs of a pass (scripts/tests/tiers.mjs), and prints their results.
import { longestFirst } from './durations.mjs';
import { runJob } from './job.mjs';
import { jobsOf } from './tiers.mjs';

const SLOWEST_SHOWN = 10;

/** The name of a pass, and the variables that are needed to repeat it. */
function describe({ name, env = {} }) {
  const variables = Object.entries(env).map(([variable, value]) => `, with ${variable}=${value}`);
  return `${name} tests${variables.join('')}`;
}

const timed = ({ seconds, name }) => `${seconds.toFixed(1).padStart(8)} s  ${name}`;

/**
 * Returns the results of the finished jobs, and the jobs that `deadlineMs` has cut off. A job whose result is in the
 * `journal` does not run again, even if it failed: a test that passes only when it is repeated has found a fault.
 */
export async function runPass(pass, files, { allowsSkips, isVerbose, journal, deadlineMs = Infinity }) {
  const { concurrency, timeoutMinutes = 15 } = pass;
  const jobs = longestFirst(pass, jobsOf(files.filter(pass.includes)));
  const results = jobs.flatMap((job) => journal?.find(pass, job) ?? []);
  const hasNoResult = (job) => results.every(({ name }) => name !== job.name);
  const queue = jobs.filter(hasNoResult);
  console.log(`\n${describe(pass)}: ${queue.length} of ${jobs.length} jobs to run`);

  const run = async (job) => {
    let output = '';
    const isLive = isVerbose && (concurrency === 1 || jobs.length === 1);
    const onOutput = (text) => {
      output += text;
      if (isLive) process.stdout.write(text);
    };
    const timeoutMs = Math.min(timeoutMinutes * 60_000, deadlineMs - Date.now());
    const result = {
      pass: describe(pass),
      ...(await runJob(job, pass, { timeoutMs, allowsSkips, onOutput })),
    };
    if (result.hasTimedOut && timeoutMs === timeoutMinutes * 60_000)
      result.problems.push(`timed out after ${timeoutMinutes} minutes`);
    const hasFailed = result.problems.length > 0;
    if (result.hasTimedOut && !hasFailed) return;
    if (!isLive && (isVerbose || hasFailed)) process.stdout.write(output);
    console.log(`${hasFailed ? 'FAILED' : 'ok    '}${timed(result)}`);
    results.push(result);
    journal?.add(pass, result, output);
  };
  const work = async () => {
    while (queue.length > 0 && Date.now() < deadlineMs) await run(queue.shift());
  };
  await Promise.all(Array.from({ length: concurrency }, work));
  return { results, unfinished: jobs.filter(hasNoResult) };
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
  for (const { pass, name, notices, problems } of results) {
    for (const notice of notices) console.log(notice);
    if (problems.length > 0) console.log([`FAILED: ${name} (${pass})`, ...problems].join('\n  '));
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
