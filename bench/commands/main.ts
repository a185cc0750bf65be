// Times every Redis command on `kvraft redis-server` and on Valkey, or every operation of the other interfaces. See bench/README.md.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Command } from 'commander';
import { describeMachine, machineText } from '../machine.ts';
import { positive, words } from '../options.ts';
import { createSystem } from '../systems/installed.ts';
import { cycles } from './cycles.ts';
import { suites, sweepInterface } from './interfaces/interfaces.ts';
import { lineOf, summaryOf, type Timed } from './report.ts';
import { fillSystem, timeCycle } from './sweep.ts';

const WARM_UP_MS_MIN = 5_000;
const LARGE_VALUE_CLIENTS = 32;

interface Options {
  readonly only: RegExp;
  readonly interfaces?: readonly string[];
  readonly clients: readonly number[];
  readonly largeValueBytes: number;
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
  .description(
    'time every Redis command on kvraft redis-server and on Valkey, or every operation of other interfaces',
  )
  .option(
    '--interfaces <names>',
    `time these instead: all, or some of ${Object.keys(suites).join(',')}`,
    words,
  )
  .option(
    '--clients <counts>',
    'numbers of clients of an interface',
    (text) => words(text).map(positive),
    [1, 32, 1_000],
  )
  .option('--large-value-bytes <n>', 'size of a large value, for an interface', positive, 32_768)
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

const timing = { turnMs: 1_000 * options.seconds, turns: options.rounds };

async function* sweepRedis(): AsyncGenerator<Timed | Error, void> {
  const setup = { folder, keysMax: 0 };
  const systems = [await createSystem('kvraft-single', setup), await createSystem('valkey-alone', setup)];
  if (options.baseline !== undefined) {
    const earlier = { ...setup, folder: join(folder, 'baseline'), checkout: resolve(options.baseline) };
    systems.push(await createSystem('kvraft-single', earlier));
  }
  for (const system of systems) await system.start();

  const builds = systems.filter(({ name }) => name === 'kvraft-single');
  for (const elements of options.elements) {
    const load = { ...options, elements, ...timing };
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
        const [own = [], original = [], baseline = []] = await timeCycle(systems, text, load);
        yield { cycle: text, size: usesCollections ? elements : null, own, original, baseline };
      } catch (error) {
        yield new Error(`${text}, with ${elements} elements: ${(error as Error).message}`);
      }
    }
  }
  for (const system of systems) await system.stop();
}

async function* sweepInterfaces(names: readonly string[]): AsyncGenerator<Timed | Error, void> {
  const { only, valueBytes, largeValueBytes, baseline } = options;
  const crowds = [
    ...options.clients.map((clients) => ({ clients, valueBytes })),
    { clients: LARGE_VALUE_CLIENTS, valueBytes: largeValueBytes },
  ];
  for (const name of names.includes('all') ? Object.keys(suites) : names)
    yield* sweepInterface(name, { ...timing, only, crowds, folder, baseline: baseline && resolve(baseline) });
}

const results: Timed[] = [];
for await (const result of options.interfaces ? sweepInterfaces(options.interfaces) : sweepRedis()) {
  console.log(result instanceof Error ? `FAILED: ${result.message}` : lineOf(result));
  if (result instanceof Error) process.exitCode = 1;
  else results.push(result);
}
console.log(summaryOf(results));
