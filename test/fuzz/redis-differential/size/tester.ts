/**
 * The size test: runs commands at a size and at ten times that size, on kvraft and on Valkey. A different reply, a refusal,
 * or growth above the documented complexity fails it. Growth is judged by counts, so the test cannot fail by chance.
 */
import { defaultKvOptions } from '#dist/state/options.js';
import type { Frame } from '#dist/verification/sim/redis/resp-frames.js';
import type { Args } from '../endpoints.ts';
import { isError, rowsOf, show } from '../frames.ts';
import { argsOf, UNCOMPARED, UNORDERED, type Fixture } from './cases.ts';
import { CountedMachine, type Counts, type MeasuredServer } from './subjects.ts';

const FACTOR = 10;
const MIB = 1024 * 1024;

/** How much the counts can grow. These allow for the logarithm, and for pages that are filled differently. */
const GROWTH_MAX = { constant: 2, linear: 1.6 * FACTOR } as const;
/** What one more level of a tree, or a page that happens to split, can add. */
const SLACK: Counts = { work: 20_000, reads: 20, writtenBytes: 32 * 1024 };

export interface Servers {
  readonly kvraft: MeasuredServer;
  readonly valkey: MeasuredServer;
}

export interface SizeReport {
  /** One line for each command at the larger size. */
  readonly lines: string[];
  readonly failures: string[];
}

/** The counts that have grown too much from one size to ten times that size. */
export const excessOf = (small: Counts, large: Counts, complexity: keyof typeof GROWTH_MAX): string[] =>
  (['work', 'reads', 'writtenBytes'] as const)
    .filter((name) => large[name] > GROWTH_MAX[complexity] * small[name] + SLACK[name])
    .map((name) => `${name} grew from ${small[name]} to ${large[name]}`);

function comparable(line: string, reply: Frame): string {
  if (UNCOMPARED.test(line)) return reply.type;
  if (!UNORDERED.test(line) || isError(reply)) return show(reply);
  return rowsOf(reply.items, line.startsWith('HGETALL') ? 2 : 1)
    .sort()
    .join(' ');
}

/** `size` is the larger of the two sizes, and a multiple of 20,000. */
export async function testSizes(servers: Servers, fixture: Fixture, size: number): Promise<SizeReport> {
  // Sorting on disk costs a constant factor more than sorting in memory. It must happen at both sizes or at neither.
  const { workingSetBytes } = defaultKvOptions;
  const small = await runAt(servers, new CountedMachine(workingSetBytes / FACTOR), fixture, size / FACTOR);
  const large = await runAt(servers, new CountedMachine(workingSetBytes), fixture, size);
  const failures = [...small.failures, ...large.failures];
  for (const complexity of ['constant', 'linear'] as const)
    for (const line of fixture[complexity])
      for (const excess of excessOf(
        small.counts.get(line) as Counts,
        large.counts.get(line) as Counts,
        complexity,
      ))
        failures.push(`${line} should be ${complexity}, but its ${excess}`);
  return { lines: large.lines, failures };
}

async function runAt(
  { kvraft, valkey }: Servers,
  machine: CountedMachine,
  fixture: Fixture,
  size: number,
): Promise<SizeReport & { readonly counts: ReadonlyMap<string, Counts> }> {
  const [lines, failures, counts] = [[] as string[], [] as string[], new Map<string, Counts>()];
  const compare = (line: string, ours: Frame, theirs: Frame): void => {
    const [actual, expected] = [comparable(line, ours), comparable(line, theirs)];
    if (actual !== expected)
      failures.push(
        `${line} at ${size}: ${show(ours).slice(0, 200)}, but Valkey replies ${show(theirs).slice(0, 200)}`,
      );
  };
  const callAll = async (args: Args, line = args[0] ?? ''): Promise<Frame> => {
    const replies = Promise.all([kvraft.call(args), valkey.call(args)]);
    machine.count(args);
    const [ours, theirs] = await replies;
    compare(line, ours, theirs);
    return theirs;
  };
  const probe = async (after: string): Promise<number> =>
    Number((await callAll(argsOf(fixture.probe, size), `${fixture.probe} after ${after}`)).text);
  const fill = async (): Promise<number> => {
    await callAll(['FLUSHALL']);
    for (const args of fixture.fill(size)) await callAll(args);
    return probe('filling');
  };
  // The groups start from new data, so that no command finds its work already done.
  for (const group of [fixture.constant, fixture.linear]) {
    let filled: number | null = null;
    for (const line of group) {
      filled ??= await fill();
      const args = argsOf(line, size);
      const [ours, theirs] = [await kvraft.measure(args), await valkey.measure(args)];
      const counted = machine.count(args);
      counts.set(line, counted);
      compare(line, ours.reply, theirs.reply);
      if (isError(theirs.reply) && !theirs.reply.text.startsWith('NOTBUSY'))
        failures.push(`${line} is invalid: ${theirs.reply.text}`);
      lines.push(
        `${line}: ${ours.processorMs} ms (Valkey ${theirs.processorMs}), ${Math.round(ours.memoryBytes / MIB)} MiB ` +
          `(${Math.round(theirs.memoryBytes / MIB)}), pause ${Math.round(ours.pauseMs)} ms (${Math.round(theirs.pauseMs)}), ` +
          `${counted.writtenBytes} bytes written`,
      );
      await callAll(['UNLINK', 'out']);
      // The servers have removed different members after SPOP.
      if ((await probe(line)) < 0.9 * filled || line.startsWith('SPOP')) filled = null;
    }
  }
  return { lines, failures, counts };
}
