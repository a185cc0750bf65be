// `npm run soak [-- --minutes <number>] [--pass <name>] [part of a path…]`: tries new seeds and the largest sizes until
// the time is up. Each pass gets an equal share of the time that is left.
import { randomInt } from 'node:crypto';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { run } from './build.mjs';
import { runJobs, summarize } from './tests/run.mjs';
import { passesNamed, prepare, refuse } from './tests/selection.mjs';
import { jobsOf, SEARCH, soakPasses } from './tests/tiers.mjs';

const MINUTES = 60;
/** The options of `kvraft soak`. Any of them selects only the search. */
const SEARCH_OPTIONS = ['seeds', 'first-seed', 'workers'];

const options = Object.fromEntries(
  ['minutes', 'pass', ...SEARCH_OPTIONS].map((name) => [name, { type: 'string' }]),
);
const { values, positionals: words } = parseArgs({
  options: { ...options, 'allow-skips': { type: 'boolean' } },
  allowPositionals: true,
});
const minutes = Number(values.minutes ?? MINUTES);
if (!(minutes > 0 && minutes < Infinity))
  refuse(`--minutes must be a positive number, not ${values.minutes}`);
const searchArgs = SEARCH_OPTIONS.filter((name) => name in values).map((name) => `--${name}=${values[name]}`);
const wanted = passesNamed(soakPasses, searchArgs.length > 0 ? SEARCH.name : values.pass);
const allowsSkips = values['allow-skips'] ?? false;

const needsSetup = !allowsSkips && wanted.some((pass) => pass !== SEARCH);
const files = await prepare(needsSetup ? 'all' : undefined, words);
const passes = wanted.filter((pass) => (pass === SEARCH ? words.length === 0 : files.some(pass.includes)));
if (passes.length === 0) refuse(`no file of the soak matches ${words.join(' ')}`);

/** The files from a random one on, so that runs that are too short do not always omit the same ones. */
function rotated({ includes }) {
  const own = files.filter(includes);
  return [...own.splice(randomInt(own.length)), ...own];
}

const endMs = Date.now() + minutes * 60_000;
const results = [];
for (const [at, pass] of passes.entries()) {
  if (pass === SEARCH) continue;
  const deadlineMs = Date.now() + (endMs - Date.now()) / (passes.length - at);
  do {
    const env = pass.hasFreshSeeds ? { KVRAFT_FIRST_SEED: String(randomInt(10_000, 2 ** 30)) } : pass.env;
    console.log(`\n${pass.name}`, env ?? '');
    const outcome = await runJobs(jobsOf({ ...pass, env }, rotated(pass)), { allowsSkips, deadlineMs });
    results.push(...outcome.results);
    for (const { name } of outcome.unfinished) console.log(`out of time       ${name}`);
  } while (pass.hasFreshSeeds && Date.now() < deadlineMs);
}
if (results.length > 0 && !summarize(results)) process.exitCode = 1;

if (passes.includes(SEARCH)) {
  const minutesLeft = (Math.max(1_000, endMs - Date.now()) / 60_000).toFixed(2);
  const kvraft = join(import.meta.dirname, '..', 'bin', 'kvraft.js');
  run(process.execPath, [kvraft, 'soak', `--minutes=${minutesLeft}`, ...searchArgs]);
} else if (results.length === 0) refuse('no test file finished in time; increase --minutes');
