/** Compares what several connections receive from Valkey and from kvraft: pub/sub, blocking, WATCH, tracking and CLIENT. */
import { join } from 'node:path';
import type { Prng } from '#dist/base/prng.js';
import { installedProgram } from '../../differential/servers.ts';
import type { FuzzProtocol } from '../../fuzz.ts';
import { ephemeralPorts } from '../../server/fuzzed-server.ts';
import { shrinkList } from '../../shrink-list.ts';
import { startKvraft, startRedis, type ServerProcess } from '../server-process.ts';
import type { TesterOptions } from '../tester.ts';
import { Side } from './side.ts';
import { CONNECTIONS, drawSteps, type Step } from './steps.ts';

const STEPS = 60;
/** The number of candidates to try. */
const SHRINKING_BUDGET = 60;

export class ConnectionsTester implements FuzzProtocol {
  readonly name = 'redis-connections';
  readonly about = `${CONNECTIONS} connections to a Redis port against a real Valkey, ${STEPS} steps per input`;
  readonly hasTimeouts = true;
  readonly #options: TesterOptions;
  readonly #servers: ServerProcess[] = [];
  #sides: readonly Side[] | null = null;

  constructor(options: Partial<TesterOptions> = {}) {
    this.#options = { redis: installedProgram('valkey-server'), findPorts: ephemeralPorts, ...options };
  }

  async run(prng: Prng): Promise<void> {
    const steps = drawSteps(prng, STEPS);
    let report = await this.#compare(steps);
    if (report === null) return;
    let budget = SHRINKING_BUDGET;
    await shrinkList(steps, async (fewer) => {
      const found = budget-- > 0 ? await this.#compare(fewer) : null;
      report = found ?? report;
      return found !== null;
    });
    throw new Error(report);
  }

  async close(): Promise<void> {
    await Promise.all(this.#servers.map((server) => server.close()));
  }

  /** Describes the first difference, or returns null. */
  async #compare(steps: readonly Step[]): Promise<string | null> {
    const sides = (this.#sides ??= await this.#start());
    await Promise.all(sides.map((side) => side.reset()));
    const lines: string[] = [];
    for (const step of steps) {
      lines.push(`  ${step.connection}> ${step.commands.join('; ')}`);
      const received = await Promise.all(sides.map((side) => side.run(step)));
      for (let at = 0; at < CONNECTIONS; at++) {
        const [valkey, kvraft] = received.map((each) => each[at]?.join(', '));
        if (valkey !== kvraft)
          return [
            `connection ${at} differs`,
            `Valkey: ${valkey}`,
            `kvraft: ${kvraft}`,
            'after:',
            ...lines,
          ].join('\n');
      }
    }
    return null;
  }

  async #start(): Promise<Side[]> {
    const { redis, findPorts } = this.#options;
    this.#servers.push(await startRedis(redis, findPorts));
    this.#servers.push(await startKvraft(join(import.meta.dirname, '..', '..', '..', '..', '..'), findPorts));
    return Promise.all(this.#servers.map((server) => Side.open(server)));
  }
}
