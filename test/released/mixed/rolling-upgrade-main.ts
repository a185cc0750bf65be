/**
 * `node scripts/rolling-upgrade.mjs`: upgrades servers from a released version under load, and reports client
 * latencies.
 */
import { loadavg } from 'node:os';
import { parseArgs } from 'node:util';
import { finalReleases, newestRelease, whyNotBuildable } from '../../support/released.ts';
import { engines } from './mixed-cluster.ts';
import { fullPlan, rollingUpgrade } from './rolling-upgrade.ts';

/** The target for the highest client latency during a rolling upgrade. */
const PAUSE_MS_MAX = 1_000;

const { values } = parseArgs({
  options: {
    keys: { type: 'string', default: '10000' },
    engine: { type: 'string', default: 'raft' },
    from: { type: 'string', default: String(newestRelease.release) },
  },
});
const keys = Number(values.keys);
const engine = engines.find((each) => each === values.engine);
if (engine === undefined) throw new Error(`--engine must be one of ${engines.join(', ')}`);
if (!Number.isSafeInteger(keys) || keys < 1) throw new Error('--keys must be a positive integer');
const from = finalReleases.find(({ release }) => release === Number(values.from));
if (from === undefined)
  throw new Error(`--from must be one of ${finalReleases.map(({ release }) => release).join(', ')}`);
const missing = whyNotBuildable(from.commit);
if (missing !== false) throw new Error(missing);

const began = performance.now();
const steps = await rollingUpgrade({ engine, from, keys, plan: fullPlan }, (line) => {
  console.log(`${Math.round((performance.now() - began) / 1_000)} s: ${line}`);
});
console.table(
  steps.map(({ name, seconds, calls, longestPauseMs, machinePauseMs }) => ({
    step: name,
    seconds: Math.round(seconds),
    calls,
    'longest pause of a writer (ms)': Math.round(longestPauseMs),
    'of an idle process (ms)': Math.round(machinePauseMs),
  })),
);
console.log(
  `load average ${loadavg()
    .map((load) => load.toFixed(1))
    .join(' ')}`,
);
console.log('no acknowledged write was lost, no read was stale, no change was missed or reported twice');
const late = steps.filter(({ isOutage, longestPauseMs }) => !isOutage && longestPauseMs > PAUSE_MS_MAX);
for (const { name } of late) console.log(`a writer waited for more than ${PAUSE_MS_MAX} ms: ${name}`);
process.exitCode = late.length > 0 ? 1 : 0;
