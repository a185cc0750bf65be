import { assert } from '#dist/base/assert.js';
import { createPrng, type Prng } from '#dist/base/prng.js';
import { Cluster } from './cluster-harness.ts';
import type { Tuning } from '#dist/replication/raft/config.js';
import { describeMessage } from '#dist/replication/raft/describe.js';
import { describeNode } from './describe-node.ts';
import { EventQueue } from './event-queue.ts';
import type { TestNode } from './node.ts';
import type { MemberId, Message } from '#dist/replication/raft/types.js';

/** Time units per tick. Network and disk delays are measured in these units. */
export const TICK = 10;

/** The fault rates and delays of a run, derived from its seed. */
export interface FaultProfile {
  readonly dropChance: number;
  readonly duplicateChance: number;
  /** The probability that a message is delayed by up to `lateUnitsMax`. */
  readonly lateChance: number;
  readonly lateUnitsMax: number;
  readonly delayUnitsMax: number;
  readonly diskUnitsMax: number;
  readonly applyUnitsMax: number;
  /** The mean time between two actions (client requests, operator commands and faults). */
  readonly actionUnits: number;
}

/** The statistics of a run. Tests require each kind of event to occur across the seeds. */
export interface ChaosReport {
  readonly counts: Map<string, number>;
  /** A hash of all delivered messages and reached states. Runs with the same seed have the same hash. */
  traceHash: number;
  committed: number;
  /** Ticks from healing until the last election, and until all members converged. */
  electionTicks: number;
  healTicks: number;
}

export interface ChaosOptions {
  /** How long faults are injected. */
  readonly ticks?: number;
  /** Receives one line per event, for debugging a failing seed. */
  readonly trace?: (line: string) => void;
}

const CHAOS_TICKS = 600;
/** How many election timeouts a healed cluster may take to elect its leader. */
const ELECTION_TIMEOUTS_MAX = 12;
/** How many election timeouts a healed cluster may take to converge, even with small flow-control windows. */
const HEAL_TIMEOUTS_MAX = 40;

/** A client request, an operator command or a fault. */
export type ChaosAction = (chaos: Chaos) => void;

/** A cluster under random faults, driven by one seed. */
export class Chaos {
  readonly prng: Prng;
  readonly cluster: Cluster;
  readonly report: ChaosReport = {
    counts: new Map(),
    traceHash: 0,
    committed: 0,
    electionTicks: 0,
    healTicks: 0,
  };
  faults: FaultProfile;
  /** Once set, no more actions run and the cluster is left to recover. */
  isHealed = false;
  readonly #queue = new EventQueue();
  readonly #options: ChaosOptions;
  readonly #drawAction: () => ChaosAction;
  /** The incarnation of each member, used to cancel events that it scheduled before a crash. */
  readonly #incarnations = new Map<MemberId, number>();
  readonly #diskBusy = new Set<MemberId>();
  readonly #applyBusy = new Set<MemberId>();
  #electedAt = 0;
  /** The clock skew of each member, applied to its timestamps. */
  readonly #skews = new Map<MemberId, number>();

  constructor(seed: number, drawActions: (prng: Prng) => () => ChaosAction, options: ChaosOptions) {
    this.prng = createPrng(seed);
    this.#options = options;
    this.faults = drawFaultProfile(this.prng);
    this.#drawAction = drawActions(this.prng);
    const voters = Array.from(
      { length: [1, 2, 3, 3, 3, 4, 5, 5][this.prng.below(8)] as number },
      (_, i) => i + 1,
    );
    const learners = this.prng.chance(0.2) ? [voters.length + 1] : [];
    this.cluster = new Cluster({ voters, learners, seed, tuning: drawTuning(this.prng) });
    this.cluster.autoSnapshot = false;
    this.cluster.onSend = (message) => this.#onSend(message);
    this.cluster.onDeliver = (message) => this.#traced(() => describeMessage(message));
    for (const node of this.cluster.nodes) this.enlist(node);
    this.#queue.after(0, () => this.#act());
  }

  get now(): number {
    return this.#queue.now;
  }

  /** The time on a member's clock, in milliseconds. */
  stampOf(id: MemberId): number {
    return Math.max(0, this.#queue.now + (this.#skews.get(id) ?? 0));
  }

  count(what: string, by = 1): void {
    this.report.counts.set(what, (this.report.counts.get(what) ?? 0) + by);
  }

  trace(line: () => string): void {
    this.#options.trace?.(`${this.#queue.now} ${line()}`);
  }

  /** Traces a line and adds it to the run's hash. */
  #traced(line: () => string): void {
    const text = line();
    let hash = this.report.traceHash;
    for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
    this.report.traceHash = hash >>> 0;
    this.trace(() => text);
  }

  /** Adds a server to the simulation: delays its disk and state machine, skews its clock and starts its ticks. */
  enlist(node: TestNode): void {
    node.autoDisk = false;
    node.autoApply = false;
    node.onReady = (ready) => {
      if (ready.snapshot !== null) this.count('snapshots installed');
      if (ready.softState !== null) this.count(`became ${ready.softState.role}`);
      if (ready.softState?.role === 'leader') this.#electedAt = this.now;
      const last = node.disk.baseIndex + node.disk.entries.length;
      if (ready.entries[0] !== undefined && ready.entries[0].index <= last) this.count('tails replaced');
    };
    this.#skews.set(node.id, this.prng.below(400) - 200);
    this.#started(node);
  }

  #started(node: TestNode): void {
    this.#incarnations.set(node.id, (this.#incarnations.get(node.id) ?? 0) + 1);
    this.#diskBusy.delete(node.id);
    this.#applyBusy.delete(node.id);
    this.#later(node, this.prng.below(TICK), () => this.#tick(node));
    this.arm(node);
  }

  /** Schedules a callback on a member. It is skipped if the member crashes first. */
  #later(node: TestNode, delay: number, run: () => void): void {
    const incarnation = this.#incarnations.get(node.id);
    this.#queue.after(delay, () => {
      if (!node.isUp || this.#incarnations.get(node.id) !== incarnation) return;
      run();
      if (node.isUp) this.arm(node);
    });
  }

  #tick(node: TestNode): void {
    node.call((raw) => raw.tick());
    this.#later(node, TICK - 2 + this.prng.below(5), () => this.#tick(node));
  }

  /** Schedules a member's pending disk writes and applies, and sends its requested snapshots. */
  arm(node: TestNode): void {
    const { prng, faults } = this;
    if (node.pendingWrites > 0 && !this.#diskBusy.has(node.id)) {
      this.#diskBusy.add(node.id);
      const count = prng.chance(0.7) ? node.pendingWrites : 1 + prng.below(node.pendingWrites);
      this.#later(node, prng.below(faults.diskUnitsMax), () => {
        this.#diskBusy.delete(node.id);
        node.completeWrites(count);
      });
    }
    if (node.pendingEntries > 0 && !this.#applyBusy.has(node.id)) {
      this.#applyBusy.add(node.id);
      this.#later(node, prng.below(faults.applyUnitsMax), () => {
        this.#applyBusy.delete(node.id);
        node.applyEntries(1 + prng.below(Math.max(1, node.pendingEntries)));
      });
    }
    if (node.snapshotsWanted.length > 0) {
      this.count('snapshots sent', node.snapshotsWanted.length);
      this.cluster.sendSnapshots(node);
    }
  }

  #onSend(message: Message): boolean {
    const { prng, faults } = this;
    const copies = prng.chance(faults.duplicateChance) ? 2 : 1;
    for (let i = 0; i < copies; i++) {
      const isLate = prng.chance(faults.lateChance);
      const delay = 1 + prng.below(isLate ? faults.lateUnitsMax : faults.delayUnitsMax);
      // Snapshots take longer to transfer.
      const duration = message.type === 'InstallSnapshot' ? delay * 5 : delay;
      const isDropped = prng.chance(faults.dropChance);
      this.#queue.after(duration, () => {
        const receiver = this.cluster.node(message.to);
        if (isDropped) this.cluster.lose(message);
        else this.cluster.deliver(message);
        if (receiver.isUp) this.arm(receiver);
      });
    }
    return true;
  }

  #act(): void {
    if (this.isHealed) return;
    this.#drawAction()(this);
    for (const node of this.cluster.nodes) if (node.isUp) this.arm(node);
    this.#queue.after(1 + this.prng.below(2 * this.faults.actionUnits), () => this.#act());
  }

  /** Runs a callback within the next few ticks, unless the cluster has healed by then. */
  soon(run: () => void): void {
    this.#queue.after(this.prng.below(4 * TICK), () => {
      if (!this.isHealed) run();
    });
  }

  crash(node: TestNode): void {
    this.#traced(() => `crash ${node.id}`);
    this.cluster.crash(node.id, this.prng.below(node.pendingWrites + 1));
    const down = TICK * (1 + this.prng.below(60));
    this.#queue.after(down, () => this.restart(node));
  }

  restart(node: TestNode): void {
    if (node.isUp) return;
    this.cluster.restart(node.id);
    this.#traced(() => `restart ${describeNode(node.raw)}`);
    this.#started(node);
  }

  /** Injects faults, then heals the cluster. Throws if an invariant is violated or the cluster does not recover. */
  run(): ChaosReport {
    const end = (this.#options.ticks ?? CHAOS_TICKS) * TICK;
    while (this.#queue.now < end) this.#queue.runNext();
    this.#heal();
    this.cluster.checkLogs();
    this.report.committed = this.cluster.invariants.commitIndex;
    return this.report;
  }

  #heal(): void {
    this.isHealed = true;
    this.trace(() => 'heal');
    this.cluster.heal();
    this.faults = { ...calm };
    for (const node of this.cluster.nodes) this.restart(node);
    const start = this.#queue.now;
    const end = start + HEAL_TIMEOUTS_MAX * this.cluster.tuning.electionTicks * TICK;
    // Messages delayed before healing still arrive, and must do no harm.
    let proposed = 0;
    this.#runUntil('a leader that commits', end, () => {
      const leader = this.cluster.leader();
      if (leader === null) return false;
      if (proposed === 0 || leader.raw.lastIndex < proposed) proposed = this.#proposeTo(leader);
      return proposed > 0 && leader.raw.commitIndex >= proposed;
    });
    this.#runUntil('agreement of all members', end, () => this.cluster.isConverged());
    this.report.healTicks = Math.ceil((this.#queue.now - start) / TICK);
    this.report.electionTicks = Math.max(0, Math.ceil((this.#electedAt - start) / TICK));
    const electionTicksMax = ELECTION_TIMEOUTS_MAX * this.cluster.tuning.electionTicks;
    assert(
      this.report.electionTicks <= electionTicksMax,
      `healed cluster: the last election came ${this.report.electionTicks} ticks after healing`,
    );
    this.#readEverywhere(end);
  }

  #proposeTo(leader: TestNode): number {
    const result = leader.call((raw) => raw.propose(Buffer.from('healed'), this.stampOf(leader.id)));
    this.arm(leader);
    return typeof result === 'number' ? result : 0;
  }

  /** Checks that every member of the healed cluster can confirm a read. */
  #readEverywhere(end: number): void {
    const conf = this.cluster.leader()?.raw.confState();
    assert(conf !== undefined, 'a healed cluster has a leader');
    const reads = [...conf.voters, ...conf.learners].map((id) => [id, this.cluster.read(id)] as const);
    for (const [id] of reads) this.arm(this.cluster.node(id));
    this.#runUntil('reads on all members', end, () =>
      reads.every(([id, context]) => this.cluster.isConfirmed(id, context)),
    );
  }

  #runUntil(what: string, end: number, holds: () => boolean): void {
    while (!holds()) {
      if (this.#queue.now < end && this.#queue.runNext()) continue;
      const states = this.cluster.nodes.map((node) =>
        node.isUp ? describeNode(node.raw) : `${node.id} down`,
      );
      assert(false, `healed cluster: timed out waiting for ${what}:\n${states.join('\n')}`);
    }
  }
}

const calm: FaultProfile = {
  dropChance: 0,
  duplicateChance: 0,
  lateChance: 0,
  lateUnitsMax: 1,
  delayUnitsMax: 5,
  diskUnitsMax: 4,
  applyUnitsMax: 3,
  actionUnits: 1,
};

function drawFaultProfile(prng: Prng): FaultProfile {
  const isWild = prng.chance(0.5);
  return {
    dropChance: isWild ? prng.float() * 0.2 : 0.01,
    duplicateChance: isWild ? prng.float() * 0.2 : 0,
    lateChance: isWild ? prng.float() * 0.1 : 0,
    lateUnitsMax: 60 * TICK,
    delayUnitsMax: 1 + prng.below(isWild ? 3 * TICK : 8),
    diskUnitsMax: 1 + prng.below(prng.chance(0.3) ? 5 * TICK : 8),
    applyUnitsMax: 1 + prng.below(prng.chance(0.2) ? 5 * TICK : 5),
    actionUnits: [3, 10, 30, 80][prng.below(4)] as number,
  };
}

function drawTuning(prng: Prng): Partial<Tuning> {
  return {
    appendEntriesMax: 1 + prng.below(8),
    appendBytesMax: 8 + prng.below(200),
    inflightMessagesMax: 1 + prng.below(6),
    inflightBytesMax: 20 + prng.below(400),
    uncommittedBytesMax: 50 + prng.below(2000),
    committedBytesMax: 10 + prng.below(200),
  };
}
