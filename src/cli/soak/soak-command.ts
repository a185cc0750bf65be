import { randomInt } from 'node:crypto';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import type { Command } from 'commander';
import { Totals } from '../../verification/sim/totals.ts';
import { counted } from '../../base/counted.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { parseCount, parsePositive } from '../program/options.ts';
import { onSignals } from '../terminal/signals.ts';
import { runPool } from './pool.ts';

const BAR_WIDTH = 30;
const LINE_EVERY_MS = 10_000;
const REDRAW_EVERY_MS = 200;

interface SoakOptions {
  readonly minutes?: number;
  readonly seeds?: number;
  readonly firstSeed?: number;
  readonly workers: number;
}

const WORKER = join(import.meta.dirname, 'worker.js');
const MINUTES = 5;
const RANDOM_SEED_MAX = 2 ** 31;
/** The timeout for one seed. A simulation normally takes a tenth of a second. */
const SEED_MS_MAX = 300_000;
/** The number of failures to print in detail. Further failures are only counted. */
const FAILURES_SHOWN_MAX = 10;

export function registerSoak(program: Command): void {
  withExitCodes(program.command('soak'), { ...basicExitCodes, 1: 'an invariant was violated' })
    .summary('run many simulations')
    .description('run simulations and scenarios with many seeds on all cores, and summarize the results')
    .option(
      '--minutes <number>',
      `how long to run (default: ${MINUTES}, or until --seeds is reached)`,
      parsePositive,
    )
    .option('--seeds <count>', 'number of seeds to run', parseCount)
    .option('--first-seed <number>', 'first of the consecutive seeds (default: random)', parseCount)
    .option('--workers <count>', 'number of worker processes', parseCount, availableParallelism())
    .addHelpText('after', '\nIf an invariant is violated, prints how to reproduce the failure.')
    .action(soak);
}

async function soak(options: SoakOptions): Promise<void> {
  const firstSeed = options.firstSeed ?? randomInt(RANDOM_SEED_MAX);
  const seeds = options.seeds ?? Infinity;
  const minutes = options.minutes ?? (options.seeds === undefined ? MINUTES : Infinity);
  const startedMs = performance.now();
  const elapsedMs = (): number => performance.now() - startedMs;
  const totals = new Totals();
  const scenarios = new Map<string, number>();
  const display = new ProgressDisplay(process.stdout);
  let given = 0;
  let failures = 0;
  let isInterrupted = false;
  const stopListening = onSignals(['SIGINT'], () => {
    isInterrupted = true;
    stopListening();
  });

  const fail = (text: string): void => {
    if (++failures <= FAILURES_SHOWN_MAX) display.say(text);
  };
  const show = (): void => {
    const done = Math.max(totals.worlds / seeds, elapsedMs() / (minutes * 60_000));
    const rate = (totals.worlds / (elapsedMs() / 1_000)).toFixed(1);
    display.show({
      done: Math.min(1, done),
      words: `${totals.worlds.toLocaleString('en-US')} seeds, ${rate}/s, ${failures} failed`,
    });
  };

  display.say(`starting at seed ${firstSeed}, ${options.workers} workers`);
  await runPool({
    workers: Math.max(1, options.workers),
    worker: WORKER,
    seedMsMax: SEED_MS_MAX,
    next: () => {
      if (isInterrupted || given >= seeds || elapsedMs() > minutes * 60_000) return null;
      return firstSeed + given++;
    },
    onReport: (report) => {
      totals.add(report.world);
      const { scenario } = report;
      if (scenario !== null) scenarios.set(scenario, (scenarios.get(scenario) ?? 0) + 1);
      for (const failure of report.failures) fail(failure);
      show();
    },
    onLost: (seed, reason) =>
      fail(`seed ${seed} failed: ${reason}\n  reproduce: kvraft sim --seed ${seed} --trace`),
  });
  display.clear();

  const last = firstSeed + given - 1;
  const took = (elapsedMs() / 60_000).toFixed(1);
  const played = [...scenarios.values()].reduce((sum, count) => sum + count, 0);
  console.log(
    `${given.toLocaleString('en-US')} seeds (${firstSeed} to ${last}) in ${took} minutes, ${failures} failures`,
  );
  console.log(
    `${counted(played, 'run', played.toLocaleString('en-US'))} of ${counted(scenarios.size, 'scenario')}, each with a different seed`,
  );
  for (const line of totals.describe()) console.log(line);
  if (failures > 0) process.exitCode = exitCodes.failed;
}

interface Progress {
  /** The completed fraction, from 0 to 1. */
  readonly done: number;
  readonly words: string;
}

/** Shows progress as a bar on a terminal, and otherwise as an occasional line of text. */
class ProgressDisplay {
  readonly #out: NodeJS.WriteStream;
  #shownMs = -Infinity;
  #barIsDrawn = false;

  constructor(out: NodeJS.WriteStream) {
    this.#out = out;
  }

  show({ done, words }: Progress): void {
    const nowMs = performance.now();
    if (nowMs - this.#shownMs < (this.#out.isTTY ? REDRAW_EVERY_MS : LINE_EVERY_MS)) return;
    const first = this.#shownMs === -Infinity;
    this.#shownMs = nowMs;
    const percent = `${Math.floor(done * 100)}%`.padStart(4);
    if (!this.#out.isTTY) {
      if (!first) this.#out.write(`${percent}  ${words}\n`);
      return;
    }
    const full = Math.round(done * BAR_WIDTH);
    this.#out.write(`\r\u001b[K[${'█'.repeat(full)}${'·'.repeat(BAR_WIDTH - full)}]${percent}  ${words}`);
    this.#barIsDrawn = true;
  }

  /** Prints a permanent line. The bar is redrawn below it. */
  say(text: string): void {
    this.clear();
    this.#out.write(`${text}\n`);
  }

  clear(): void {
    if (this.#barIsDrawn) this.#out.write('\r\u001b[K');
    this.#barIsDrawn = false;
  }
}
