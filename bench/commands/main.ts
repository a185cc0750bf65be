// Times every Redis command on `kvraft redis-server` and on Valkey. See bench/README.md.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Command } from 'commander';
import { describeMachine, machineText } from '../machine.ts';
import { positive, words } from '../options.ts';
import { createSystem } from '../systems/installed.ts';
import { cycles } from './cycles.ts';
import { lineOf, summaryOf, type Timed } from './report.ts';
import { fillSystem, timeCycle } from './sweep.ts';

const WARM_UP_MS_MIN = 5_000;

interface Options {
  readonly only: RegExp;
  readonly elements: readonly number[];
  readonly valueBytes: number;
  readonly connections: number;
  readonly pipeline: number;
  readonly seconds: number;
  readonly rounds: number;
  readonly baseline?: string;
  readonly folder: string;
}

const options = new Command('npm run bench:commands --')
  .description('time every Redis command on kvraft redis-server and on Valkey')
  .option('--only <pattern>', 'time only the cycles that match', (text) => new RegExp(text, 'i'), /./)
  .option(
    '--elements <counts>',
    'sizes of the collections',
    (text) => words(text).map(positive),
    [10, 10_000],
  )
  .option('--value-bytes <n>', 'size of a value', positive, 32)
  .option('--connections <n>', 'number of connections', positive, 4)
  .option('--pipeline <n>', 'commands that a connection sends at once', positive, 50)
  .option('--seconds <n>', 'duration of a turn', positive, 0.25)
  .option('--rounds <n>', 'number of turns per server, after one to warm up', positive, 3)
  .option('--baseline <checkout>', 'an earlier build that also takes turns')
  .option('--folder <path>', 'data directory, on the disk to measure', tmpdir())
  .parse()
  .opts<Options>();

// Exit normally, so that the exit handlers stop the servers.
for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(130));
const folder = mkdtempSync(join(options.folder, 'kvraft-bench-'));
process.once('exit', () => rmSync(folder, { recursive: true, force: true, maxRetries: 10 }));
console.log(machineText(describeMachine(folder)));

const setup = { folder, keysMax: 0 };
const systems = [await createSystem('kvraft-single', setup), await createSystem('valkey-alone', setup)];
if (options.baseline !== undefined) {
  const earlier = { ...setup, folder: join(folder, 'baseline'), checkout: resolve(options.baseline) };
  systems.push(await createSystem('kvraft-single', earlier));
}
for (const system of systems) await system.start();

const builds = systems.filter(({ name }) => name === 'kvraft-single');
const results: Timed[] = [];
for (const elements of options.elements) {
  const load = { ...options, elements, turnMs: 1_000 * options.seconds, turns: options.rounds };
  for (const system of systems) await fillSystem(system, load);
  const chosen = cycles.filter(
    ({ text, usesCollections }) =>
      options.only.test(text) && (usesCollections || elements === options.elements[0]),
  );
  // A command that V8 has not seen yet makes it compile the shared code again. An error recurs below.
  if (elements === options.elements[0])
    for (const { text } of chosen)
      await timeCycle(builds, text, {
        ...load,
        turnMs: Math.max(load.turnMs, WARM_UP_MS_MIN / chosen.length),
        turns: 0,
      }).catch(() => undefined);
  for (const { text, usesCollections } of chosen) {
    try {
      const [own = [], valkey = [], baseline = []] = await timeCycle(systems, text, load);
      const timed = { cycle: text, elements: usesCollections ? elements : null, own, valkey, baseline };
      results.push(timed);
      console.log(lineOf(timed));
    } catch (error) {
      console.log(`FAILED: ${text}, with ${elements} elements: ${(error as Error).message}`);
      process.exitCode = 1;
    }
  }
}
console.log(summaryOf(results));
for (const system of systems) await system.stop();
