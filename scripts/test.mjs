// `npm test [-- --smoke | --long | --full] [--pass <name>] [--shard <n>/<count>] [--since <commit>] [--record] [part of a path…]`:
// installs, builds and runs one tier of tests (scripts/tests/tiers.mjs). Without a tier, parts of a path select among all test files.
import { join, relative } from 'node:path';
import { parseArgs } from 'node:util';
import { affectedBy, changedSince, outdates } from './tests/affected.mjs';
import { record, shardsOf } from './tests/durations.mjs';
import { cleanCommit, Journal } from './tests/journal.mjs';
import { estimateOf, runJobs, summarize } from './tests/run.mjs';
import { passesNamed, prepare, refuse } from './tests/selection.mjs';
import { FULL_MINUTES_MAX, jobsOf, testFiles, tiers } from './tests/tiers.mjs';

const root = join(import.meta.dirname, '..');

const [flag, text] = [{ type: 'boolean' }, { type: 'string' }];
const { values, positionals: words } = parseArgs({
  options: {
    smoke: flag,
    long: flag,
    full: flag,
    pass: text,
    shard: text,
    since: text,
    record: flag,
    list: flag,
    restart: flag,
    'allow-skips': flag,
  },
  allowPositionals: true,
});
const tier = tiers[Object.keys(tiers).find((name) => values[name]) ?? (words.length > 0 ? 'any' : 'quick')];
const wanted = passesNamed(tier.passes, values.pass);
// The quick tests install no programs, so they can only be required to be complete in CI, which does that first.
const allowsSkips = values['allow-skips'] ?? (tier.setup === undefined && process.env.CI !== 'true');
const changes = values.since === undefined ? null : changedSince(values.since);

const [shard, shards] = (values.shard ?? '1/1').split('/').map(Number);
if (!(Number.isInteger(shard) && Number.isInteger(shards) && shard >= 1 && shard <= shards))
  refuse(`--shard takes a number and a count, such as 2/3, but not ${String(values.shard)}`);

// The other tiers reuse the names of the full tier's passes, with smaller sizes.
if (values.record && ![tiers.quick, tiers.smoke, tiers.full].includes(tier))
  refuse('--record needs the quick, smoke or full tier');

const isReleaseCheck =
  tier === tiers.full && words.length === 0 && changes === null && !allowsSkips && !values.list;
const commit = isReleaseCheck ? cleanCommit(root) : null;
if (isReleaseCheck) {
  if (commit === null)
    refuse('the full tier checks one commit: commit your changes, or select files by a part of their path');
  const overrides = Object.keys(process.env).filter((name) => /^KVRAFT_(TEST_|SEEDS|FIRST_SEED)/.test(name));
  if (overrides.length > 0) refuse(`the full tier has fixed seeds and sizes: unset ${overrides.join(', ')}`);
}

const matching = await prepare(allowsSkips || values.list ? undefined : tier.setup, words);
if (!wanted.some(({ includes }) => matching.some(includes)))
  refuse(`no test file matches ${words.join(' ')}`);
const files = changes === null ? matching : affectedBy(changes, matching);
const jobs = shardsOf(
  wanted.flatMap((pass) => jobsOf(pass, files)),
  shards,
)[shard - 1];

if (jobs.length === 0) console.log(`the changes or the shard select no test of this tier`);
else if (values.list) {
  for (const job of jobs) for (const file of job.files) console.log(`${job.pass.name} ${file}`);
  console.error(estimateOf(jobs));
} else {
  const journal = isReleaseCheck ? new Journal(root, commit) : undefined;
  if (values.restart) journal?.clear();
  journal?.inherit(jobs, outdates);
  const { results } = await runJobs(jobs, { allowsSkips, journal, isVerbose: words.length > 0 });
  // The journal requires an unchanged checkout until the last job has ended.
  if (values.record) for (const pass of wanted) record(pass, jobsOf(pass, testFiles()), results);
  if (!summarize(results)) process.exitCode = 1;
  if (journal !== undefined) printJournal(journal, results);
}

function printJournal({ commit: own, seconds, directory }, results) {
  for (const [earlier, { length }] of Map.groupBy(results, (result) => result.commit ?? own))
    if (earlier !== own)
      console.log(`${length} results are from ${earlier}. Only other tests have changed since.`);
  console.log(`The run took ${(seconds / 60).toFixed(1)} minutes. Its budget is ${FULL_MINUTES_MAX}.`);
  console.log(`The results are in ${relative(root, directory)}. To discard them, add --restart.`);
}
