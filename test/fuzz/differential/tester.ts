/**
 * The differential tester: sends the same random requests to a real etcd 3.5 and to kvraft, and fails on every difference that
 * `differences.ts` does not list. One pair of servers runs many sequences, and is emptied between them.
 */
import { join } from 'node:path';
import type { Prng } from '#dist/base/prng.js';
import type { FuzzProtocol } from '../fuzz.ts';
import { ephemeralPorts } from '../server/fuzzed-server.ts';
import { SequenceRun } from './sequence-run.ts';
import { installedProgram, Servers, type ServerOptions } from './servers.ts';
import { Session, Statistics, type Finding } from './session.ts';
import { shrink } from './shrink.ts';
import { drawSequence, showStep, type Sequence } from './steps.ts';

/** A slow event must not count as a missing one. While shrinking, that mistake only makes the result less reliable. */
const PATIENCE_MS = 20_000;
const SHRINKING_PATIENCE_MS = 1_000;
/** The number of candidates to try. Starting servers costs as much as many candidates. */
const SHRINKING_BUDGET = 600;
const RESTART_COST = 20;

export class DifferentialTester implements FuzzProtocol {
  readonly name = 'etcd-differential';
  readonly about =
    'the etcd API against a real etcd, about 150 requests per input; FUZZ_ETCD and FUZZ_BUILD select the servers';
  readonly hasTimeouts = true;
  readonly statistics = new Statistics();
  readonly #options: ServerOptions;
  #servers: Servers | null = null;

  constructor(options: Partial<ServerOptions> = {}) {
    this.#options = {
      etcd: process.env['FUZZ_ETCD'] ?? installedProgram('etcd'),
      build: process.env['FUZZ_BUILD'] ?? join(import.meta.dirname, '..', '..', '..', '..'),
      findPorts: ephemeralPorts,
      ...options,
    };
  }

  async run(prng: Prng, seed: number): Promise<void> {
    const sequence = drawSequence(prng, seed);
    const [finding] = await this.compare(sequence);
    if (finding !== undefined) throw new Error(await this.report(sequence, finding));
  }

  /** Runs a sequence, and returns the differences that are not listed. */
  compare(sequence: Sequence, patienceMs = PATIENCE_MS): Promise<readonly Finding[]> {
    return this.#compare(sequence, this.statistics, patienceMs);
  }

  /** Describes a finding, with the shortest sequence that was found to cause it. */
  async report(sequence: Sequence, finding: Finding): Promise<string> {
    let budget = SHRINKING_BUDGET;
    let { description } = finding;
    const { isFresh, steps } = await shrink(sequence, async (candidate) => {
      if (budget <= 0) return false;
      budget -= candidate.isFresh || this.#servers === null ? RESTART_COST : 1;
      const findings = await this.#compare(candidate, new Statistics(), SHRINKING_PATIENCE_MS);
      const same = findings.find(({ kind }) => kind === finding.kind);
      description = same?.description ?? description;
      return same !== undefined;
    });
    const store = isFresh ? 'a new store' : 'an empty, compacted store';
    return [
      finding.kind,
      description,
      `after these requests to ${store}:`,
      ...steps.map((step) => `  ${showStep(step)}`),
    ].join('\n');
  }

  summary(): string {
    const { requests, starts, differences } = this.statistics;
    const listed = [...differences].map(([name, count]) => `${name} (${count})`).toSorted();
    return `${requests} requests compared on ${starts} pairs of servers; listed differences: ${listed.join(', ') || 'none'}`;
  }

  async close(): Promise<void> {
    await this.#servers?.stop();
    this.#servers = null;
  }

  async #compare(
    sequence: Sequence,
    statistics: Statistics,
    patienceMs: number,
  ): Promise<readonly Finding[]> {
    if (sequence.isFresh) await this.close();
    if (this.#servers === null) statistics.starts++;
    const servers = (this.#servers ??= await Servers.start(this.#options));
    const session = new Session(servers, statistics, patienceMs);
    const run = new SequenceRun(session);
    await run.run(sequence);
    if (!servers.isRunning)
      session.findings.unshift({ kind: 'a server has exited', description: servers.log });
    if (!run.isReusable || !servers.isRunning) await this.close();
    return session.findings;
  }
}
