/**
 * The differential tester for Redis: sends the same random commands to one of the `originals` and to kvraft, and fails on every difference
 * that `differences.ts` does not list.
 */
import { join } from 'node:path';
import type { Prng } from '#dist/base/prng.js';
import type { RespVersion } from '#dist/api/redis/reply.js';
import { RedisCommands } from '#dist/verification/generators/redis-commands.js';
import type { Dialect } from '#dist/verification/generators/redis-syntax.js';
import { commandGroups } from '#dist/state/redis/table.js';
import { pick, repeat } from '../choices.ts';
import { installedProgram } from '../differential/servers.ts';
import type { FuzzProtocol } from '../fuzz.ts';
import { ephemeralPorts, type FindPorts } from '../server/fuzzed-server.ts';
import { shrinkList } from '../shrink-list.ts';
import { Comparison, Mismatch } from './comparison.ts';
import { MachineEndpoint, ServerEndpoint, type Args, type Endpoint, type Step } from './endpoints.ts';
import { withLargeStrings, withLongKeys } from './enlarge.ts';
import { originals } from './originals.ts';

export interface Sequence {
  readonly resp: RespVersion;
  /** An empty step compares the contents of the databases. */
  readonly steps: readonly Step[];
}

const STEPS = 200;
const IN_SCRIPT = ['eval', 'return redis.pcall(unpack(ARGV))', '0'];
/** The number of candidates to try. */
const SHRINKING_BUDGET = 400;

/** A sequence for a later server uses the additions to one or two groups. Some commands are called from a script. */
function drawingFor(prng: Prng, dialect: Dialect): [generator: RedisCommands, next: () => Args] {
  const { names } = originals[dialect];
  const groupOf = (name: string): string =>
    Object.keys(commandGroups).find((group) => commandGroups[group]?.some((row) => row.name === name)) ?? '';
  const groups = names && repeat(2, () => groupOf(pick(prng, names)));
  const generator = new RedisCommands(prng, { dialect, ...(groups && { groups }) });
  const chosen = names?.filter(
    (name) => groups?.includes(groupOf(name)) === true || groupOf(name) === 'generic',
  );
  if (chosen === undefined) return [generator, () => generator.next()];
  return [generator, () => [...(prng.chance(0.05) ? IN_SCRIPT : []), ...generator.next(pick(prng, chosen))]];
}

export function drawSequence(prng: Prng, dialect: Dialect = 'redis-7'): Sequence {
  const [generator, next] = drawingFor(prng, dialect);
  const steps = repeat(STEPS, (at): Step => {
    if (at < 2 || prng.chance(0.02)) return generator.growth();
    if (prng.chance(0.015)) return [];
    return repeat(prng.chance(0.1) ? 2 + prng.below(5) : 1, next);
  });
  const resp = prng.chance(0.5) ? 2 : 3;
  const hasLargeStrings = generator.profile.groups.some((group) => /^(string|bitmap)$/.test(group));
  const enlarged = hasLargeStrings && prng.chance(0.5) ? withLargeStrings(steps, prng) : steps;
  return { resp, steps: prng.chance(0.1) ? withLongKeys(enlarged) : enlarged };
}

export interface TesterOptions {
  /** The redis-server executable. */
  readonly redis: string;
  readonly findPorts: FindPorts;
}

export class RedisTester implements FuzzProtocol {
  readonly name: string;
  readonly about: string;
  readonly hasTimeouts = true;
  readonly #usesPort: boolean;
  readonly #options: TesterOptions;
  readonly #dialect: Dialect;
  readonly #endpoints: Endpoint[] = [];
  #comparison: Comparison | null = null;

  /** The state machine is faster and has Redis's clock. The port adds the parser, MULTI, cursors and the delivery of notifications. */
  constructor(
    target: 'machine' | 'port',
    options: Partial<TesterOptions> = {},
    dialect: Dialect = 'redis-7',
  ) {
    this.#usesPort = target === 'port';
    this.#dialect = dialect;
    const { program } = originals[dialect];
    this.name = `${dialect === 'redis-7' ? 'redis' : dialect}-${this.#usesPort ? 'port' : 'commands'}`;
    const what = this.#usesPort ? "a server's Redis port" : 'the state machine';
    this.about = `${what} against ${program}, ${STEPS} steps per input; FUZZ_REDIS selects the executable`;
    const redis = process.env['FUZZ_REDIS'] ?? installedProgram(program);
    this.#options = { redis, findPorts: ephemeralPorts, ...options };
  }

  async run(prng: Prng): Promise<void> {
    const sequence = drawSequence(prng, this.#dialect);
    const mismatch = await this.compare(sequence);
    if (mismatch !== null) throw new Error(await this.report(sequence, mismatch));
  }

  /** Returns the first difference that is not listed. */
  async compare({ resp, steps }: Sequence): Promise<Mismatch | null> {
    const comparison = (this.#comparison ??= await this.#start());
    for (const endpoint of this.#endpoints) await endpoint.reset(resp);
    try {
      await comparison.run([...steps, []]);
      return null;
    } catch (error) {
      if (error instanceof Mismatch) return error;
      throw error;
    }
  }

  /** Describes a mismatch, with the shortest sequence that was found to cause it. */
  async report({ resp, steps: all }: Sequence, first: Mismatch): Promise<string> {
    let budget = SHRINKING_BUDGET;
    let mismatch = first;
    let best = all;
    const stillFails = async (steps: readonly Step[]): Promise<boolean> => {
      const found = budget-- > 0 ? await this.compare({ resp, steps }) : null;
      if (found?.kind !== first.kind) return false;
      [mismatch, best] = [found, steps];
      return true;
    };
    await shrinkList(best, stillFails);
    for (const at of best.keys()) await shrinkList(best[at] ?? [], (step) => stillFails(best.with(at, step)));
    for (const [at, step] of best.entries()) {
      for (const [index, args] of step.entries()) {
        // Fields and scores come in pairs.
        const pairs = repeat(Math.floor(args.length / 2), (pair) => args.slice(2 + 2 * pair, 4 + 2 * pair));
        const changed = (kept: readonly Args[]): Step =>
          (best[at] ?? []).with(index, [...args.slice(0, 2), ...kept.flat()]);
        await shrinkList(pairs, (kept) => stillFails(best.with(at, changed(kept))));
      }
    }
    return [mismatch.message, `after these commands in RESP${resp}:`, ...best.map(showStep)].join('\n');
  }

  /** How often each command has been compared and has succeeded. */
  get successes(): ReadonlyMap<string, number> {
    return this.#comparison?.successes ?? new Map();
  }

  summary(): string {
    return `${this.#comparison?.compared} commands compared; ${this.successes.size} different commands succeeded`;
  }

  async close(): Promise<void> {
    await Promise.all(this.#endpoints.map((endpoint) => endpoint.close()));
  }

  async #start(): Promise<Comparison> {
    const { redis: program, findPorts } = this.#options;
    const redis = await ServerEndpoint.startRedis(program, findPorts, originals[this.#dialect].version);
    this.#endpoints.push(redis);
    const build = join(import.meta.dirname, '..', '..', '..', '..');
    const kvraft = this.#usesPort
      ? await ServerEndpoint.startKvraft(build, findPorts)
      : new MachineEndpoint(redis);
    this.#endpoints.push(kvraft);
    return new Comparison(redis, kvraft, !this.#usesPort, this.#dialect);
  }
}

function showStep(step: Step): string {
  const quote = (arg: string): string => (/^[!-~]+$/.test(arg) ? arg : JSON.stringify(arg));
  const commands = step.map((args) =>
    args
      .map(quote)
      .join(' ')
      .replace(/\.{10,}/g, (dots) => `<${dots.length} dots>`),
  );
  return `  ${step.length > 1 ? ['MULTI', ...commands, 'EXEC'].join('; ') : (commands[0] ?? '(compare the contents)')}`;
}
