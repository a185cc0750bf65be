import { KvraftError } from '#dist/common/errors.js';
import { createPrng, type Prng } from '#dist/base/prng.js';
import { openReplica, type OpenReplica } from '#dist/replication/replica/open/open-replica.js';
import { SimFailure } from '#dist/verification/sim/failure.js';
import { FaultInjector, type FaultTarget } from '#dist/verification/sim/fault-injector.js';
import {
  SimMachine,
  type MachineEvents,
  type MachineOptions,
  type Surroundings,
} from '#dist/verification/sim/machine.js';
import { SimNetwork } from '#dist/verification/sim/network.js';
import type { SimProcess } from '#dist/verification/sim/process.js';
import { Scheduler } from '#dist/verification/sim/scheduler.js';
import { Transcript } from '#dist/verification/sim/transcript.js';
import { peerWireFormat } from '#dist/verification/sim/wire-format.js';
import { drawWorld, type WorldOptions } from '#dist/verification/sim/world-options.js';
import { Ledger } from './ledger.ts';
import { Proposer } from '#dist/server/library/proposer.js';
import { ReplicatedMachine } from '#dist/server/library/replicated-machine.js';

const RESTART_MS_MAX = 300;
const CLIENTS_PER_REPLICA = 3;
const SETTLE_MS_MAX = 60_000;
const STEP_MS = 20;

interface LedgerMachineOptions extends MachineOptions<LedgerMachine> {
  readonly serverIds: readonly number[];
}

/** A library replica on a simulated machine. */
class LedgerMachine extends SimMachine<OpenReplica<ReplicatedMachine<number>>> {
  readonly #options: LedgerMachineOptions;
  ledger = new Ledger();
  proposer: Proposer<number> | null = null;

  constructor(options: LedgerMachineOptions) {
    super(options);
    this.#options = options;
  }

  protected override opened(surroundings: Surroundings, { clock }: SimProcess): NonNullable<this['open']> {
    const { serverId, serverIds, world } = this.#options;
    this.ledger = new Ledger();
    const open = openReplica({
      ...surroundings,
      serverId,
      servers: serverIds,
      directory: 'data',
      makeMachine: (storage) => new ReplicatedMachine(storage, this.ledger),
      options: world.replica,
      segmentBytes: world.segmentBytes,
    });
    const { replica, identity, wal } = open;
    const run = { member: identity.member, boot: wal.openings };
    const timeoutMs = world.requestTimeoutMs ?? 1_000;
    this.proposer = new Proposer({ replicator: replica, run, clock, timeoutMs });
    return open;
  }

  protected override begin({ replica }: OpenReplica<ReplicatedMachine<number>>): void {
    replica.start();
  }
}

/** A command and the result that its client saw: its position in the ledger, or the kind of failure. */
interface Call {
  readonly text: string;
  answer: number | 'threw' | 'not-applied' | 'unknown' | 'executed' | null;
}

/** Simulates ledger replicas under fault injection, with clients that each propose one line at a time. */
export class LedgerSimulation implements FaultTarget<LedgerMachine>, MachineEvents<LedgerMachine> {
  readonly network: SimNetwork;
  readonly machines: readonly LedgerMachine[];
  readonly transcript: Transcript;
  readonly #scheduler = new Scheduler();
  readonly #world: WorldOptions;
  readonly #prng: Prng;
  readonly #faults: FaultInjector<LedgerMachine>;
  /** The calls of each client, in order. */
  readonly #calls: Call[][] = [];
  /** The digest of all executed commands, by log index. */
  readonly #digests = new Map<number, string>();
  #isOver = false;

  constructor(seed: number) {
    const world = { ...drawWorld(seed), servers: 3 };
    const prng = createPrng(seed);
    const fork = (): Prng => createPrng(prng.uint32());
    this.#world = world;
    this.#prng = fork();
    this.transcript = new Transcript(this.#scheduler, null);
    this.network = new SimNetwork(this.#scheduler, fork(), peerWireFormat(), world.network);
    const serverIds = Array.from({ length: world.servers }, (_, id) => id);
    const shared = { serverIds, world, scheduler: this.#scheduler, network: this.network, events: this };
    this.machines = serverIds.map((serverId) => new LedgerMachine({ ...shared, serverId, prng: fork() }));
    this.#faults = new FaultInjector(this, this.#scheduler, world, fork(), this.transcript);
  }

  /** Runs the simulation and returns the number of results of each kind. Throws if a guarantee is violated. */
  run(): Map<string, number> {
    for (const machine of this.machines) {
      machine.start();
      for (let client = 0; client < CLIENTS_PER_REPLICA; client++) {
        const calls: Call[] = [];
        this.#calls.push(calls);
        this.#propose(machine, `${machine.id}.${client}`, calls);
      }
    }
    this.#scheduler.runFor(this.#world.faultMs);
    this.#faults.heal();
    for (const machine of this.machines) machine.start();
    this.#scheduler.runFor(1_000);
    this.#isOver = true;
    const isSettled = (): boolean => this.#calls.flat().every(({ answer }) => answer !== null);
    const endMs = this.#scheduler.nowMs + SETTLE_MS_MAX;
    while (!(isSettled() && this.#agree())) {
      this.#scheduler.runFor(STEP_MS);
      if (this.#scheduler.nowMs > endMs)
        this.fail('the replicas did not converge, or a client got no response');
    }
    return this.#check();
  }

  leader(): LedgerMachine | null {
    return this.machines.find(({ leads }) => leads) ?? null;
  }

  startAfter(machine: LedgerMachine, delayMs: number): void {
    this.#scheduler.schedule(delayMs, () => machine.start());
  }

  special(): null {
    return null;
  }

  observe(): void {}

  started(): void {}

  ended(machine: LedgerMachine, reason: string, ownAccord: boolean): void {
    this.log(machine, `ended: ${reason}`);
    if (ownAccord) this.startAfter(machine, this.#prng.below(RESTART_MS_MAX));
  }

  sent(): void {}

  advanced(machine: LedgerMachine, { index }: { readonly index: number }): void {
    const digest = machine.open?.machine.stateHash() ?? '';
    if (digest === '') return;
    if ((this.#digests.get(index) ?? digest) !== digest)
      this.fail(`replica ${machine.id} diverged at or before index ${index}`);
    this.#digests.set(index, digest);
  }

  log(machine: LedgerMachine, text: string): void {
    this.transcript.add(`replica ${machine.id}: ${text}`);
  }

  fail(message: string, cause?: unknown): never {
    throw new SimFailure(message, { cause });
  }

  #propose(machine: LedgerMachine, client: string, calls: Call[]): void {
    this.#scheduler.schedule(this.#prng.float() * this.#world.thinkMsMax, () => {
      if (this.#isOver) return;
      if (machine.open === null || machine.isStopping) return this.#propose(machine, client, calls);
      const call: Call = { text: `${client}.${calls.length}`, answer: null };
      calls.push(call);
      const end = (answer: Call['answer']): void => {
        if (call.answer !== null) this.fail(`${call.text} was answered twice`);
        call.answer = answer;
        forget();
        this.#propose(machine, client, calls);
      };
      const forget = machine.onEnd(() => end('unknown'));
      machine.run(() =>
        machine.proposer?.propose(Buffer.from(call.text), (answer) =>
          end(answer.ok ? answer.result : failureOf(answer.error)),
        ),
      );
    });
  }

  #agree(): boolean {
    const states = this.machines.map(({ open, ledger }) =>
      [open?.store.position.index, ledger.snapshot()].join(),
    );
    const isIdle = this.machines.every(({ ledger }) => ledger.nextDeadlineMs() === undefined);
    return isIdle && new Set(states).size === 1;
  }

  /** Checks that the ledger matches the results that the clients saw, and keeps each client's lines in order. */
  #check(): Map<string, number> {
    const lines = this.machines[0]?.ledger.lines ?? [];
    const counts = new Map<string, number>();
    for (const calls of this.#calls) {
      let last = -1;
      for (const { text, answer } of calls) {
        const position = lines.indexOf(text);
        if (position !== lines.lastIndexOf(text)) this.fail(`${text} was executed twice`);
        if (typeof answer === 'number' && position !== answer)
          this.fail(`${text} is at position ${position}, expected ${answer}`);
        if ((answer === 'threw' || answer === 'executed') && position === -1) this.fail(`${text} is lost`);
        if (answer === 'not-applied' && position !== -1)
          this.fail(`${text} was executed although it was reported as not applied`);
        if (position !== -1 && position < last)
          this.fail(`${text} was executed before an earlier command of the same client`);
        last = Math.max(last, position);
        const kind = typeof answer === 'number' ? 'ok' : String(answer);
        counts.set(kind, (counts.get(kind) ?? 0) + 1);
      }
    }
    return counts;
  }
}

function failureOf(error: unknown): 'threw' | 'not-applied' | 'unknown' | 'executed' {
  if (!(error instanceof KvraftError)) return 'threw';
  return error.code === 'COMPACTED' ? 'executed' : error.outcome;
}
