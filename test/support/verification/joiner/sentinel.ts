/** A Sentinel as a witness. It runs the production rules, and visits every container of its deployment, even one of another cluster. */
import { Witness, type WitnessState, type WitnessStore } from '#dist/operations/redis-sentinel/witness.js';
import { randomHex } from '#dist/replication/replica/members/identity.js';
import type { WitnessReply, WitnessReport } from '#dist/replication/replica/members/witnesses.js';
import { SimProcess } from '#dist/verification/sim/process.js';
import type { Container, Deployment, Surroundings } from './container.ts';
import { unreachable } from './network.ts';

const TIMEOUT_MS = 2_000;

export class Sentinel {
  readonly name: string;
  /** The sides of a partition that it reaches. */
  sides: readonly number[] = [0, 1];
  /** The contents of its volume. */
  saved: WitnessState | null = null;
  isDiskFull = false;
  /** The last reply of each container. */
  readonly replies = new Map<Container, WitnessReply>();
  readonly #world: Surroundings;
  readonly #deployment: Deployment;
  #process: SimProcess | null = null;

  constructor(world: Surroundings, deployment: Deployment, name: string) {
    this.#world = world;
    this.#deployment = deployment;
    this.name = name;
  }

  start(): void {
    if (this.#process !== null) return;
    const { scheduler, prng } = this.#world;
    const process = (this.#process = new SimProcess(scheduler, { rate: 1, wallOffsetMs: 0 }, (run) => run()));
    const store: WitnessStore = {
      saved: this.saved,
      save: (state) => {
        // A write can fail after it has replaced the file.
        if (!this.isDiskFull || prng.chance(0.5)) this.saved = state;
        return !this.isDiskFull;
      },
    };
    const witness = new Witness(store, () => randomHex(prng, 1));
    const visiting = new Set<Container>();
    const visit = async (container: Container): Promise<void> => {
      visiting.add(container);
      const { clusterId = '' } = this.replies.get(container) ?? {};
      const ask = (report: WitnessReport) => this.#ask(process, container, report);
      const reply = await witness.visit(clusterId, ask).catch(() => null);
      if (reply === null) this.replies.delete(container);
      else this.replies.set(container, reply);
      visiting.delete(container);
    };
    const tick = (): void => {
      for (const container of this.#deployment.containers)
        if (!visiting.has(container) && prng.chance(0.7)) void visit(container);
      process.after(300, tick);
    };
    tick();
  }

  kill(): void {
    this.#process?.crash();
    this.#process = null;
    this.replies.clear();
  }

  async #ask(process: SimProcess, container: Container, report: WitnessReport): Promise<WitnessReply> {
    const { network } = this.#world;
    const sideNow = (): number => (this.sides.includes(container.side) ? container.side : -1);
    const machine = {
      ...{ name: this.name, ip: null, port: null },
      get side() {
        return sideNow();
      },
    };
    const port = await network.connect({ machine, process }, container.name, TIMEOUT_MS);
    const answer = async (): Promise<string> => {
      const replication = container.server?.replication;
      if (replication == null) throw unreachable('closed');
      return replication.answerWitness(JSON.stringify(report));
    };
    return JSON.parse(
      (await network.request({ machine, process }, port, TIMEOUT_MS, answer)) as string,
    ) as WitnessReply;
  }
}
