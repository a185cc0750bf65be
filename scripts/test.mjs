// `npm test [-- --smoke | --long | --full] [--pass <name>] [--shard <n>/<count>] [--since <commit>] [--record] [part of a path…]`:
// installs, builds and runs one tier of tests (scripts/tests/tiers.mjs). Without a tier, parts of a path select among all test files.
import { join, relative } from 'node:path';
import { parseArgs } from 'node:util';
import { affectedBy, changedSince } from './tests/affected.mjs';
import { estimateOf, lanesOf, record } from './tests/durations.mjs';
import { cleanCommit, Journal } from './tests/journal.mjs';
import { runPass, summarize } from './tests/pass.mjs';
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
const passes = wanted.filter(({ includes }) => files.some(includes));
function filesOf(pass) {
  const lanes = lanesOf(pass, jobsOf(files.filter(pass.includes)), shards);
  return lanes[shard - 1].jobs.flatMap((job) => job.files);
}

if (passes.length === 0) console.log(`the changes since ${String(values.since)} affect no test of this tier`);
else if (values.list)
  for (const pass of passes) {
    const listed = filesOf(pass);
    for (const file of listed) console.log(`${pass.name} ${file}`);
    console.error(`${pass.name}: ${estimateOf(pass, jobsOf(listed))}`);
  }
else {
  const journal = isReleaseCheck ? new Journal(root, commit) : undefined;
  if (values.restart) journal?.clear();
  const options = { allowsSkips, journal, isVerbose: words.length > 0 };
  const byPass = new Map();
  for (const pass of passes) byPass.set(pass, (await runPass(pass, filesOf(pass), options)).results);
  // The journal requires an unchanged checkout until the last job has ended.
  if (values.record)
    for (const [pass, results] of byPass) record(pass, jobsOf(testFiles().filter(pass.includes)), results);
  if (!summarize([...byPass.values()].flat())) process.exitCode = 1;
  if (journal !== undefined) printTimes(journal);
}

function printTimes({ passSeconds, directory }) {
  const total = [...passSeconds.values()].reduce((sum, seconds) => sum + seconds, 0);
  for (const [name, seconds] of [...passSeconds, ['total', total]])
    console.log(`${(seconds / 60).toFixed(1).padStart(6)} min  ${name}`);
  if (total > FULL_MINUTES_MAX * 60)
    console.log(`The run exceeded its budget of ${FULL_MINUTES_MAX} minutes.`);
  console.log(`The results are in ${relative(root, directory)}. To discard them, add --restart.`);
}
