import type { StateMachine } from '../../../common/state-machine.ts';
import { serverOf, type MemberId } from '../../raft/types.ts';
import type { Replicator } from '../replicator.ts';

const TIMEOUT_MS = 30_000;

interface ReportParts {
  readonly node: { readonly id: MemberId; readonly hearsLeader: boolean; readonly leaderId: MemberId };
  readonly machine: Pick<StateMachine, 'memory'>;
}

/** Keeps the replicated record of each member's memory up to date. A server reports its own, and the leader removes former members. */
export class MemoryReports {
  readonly #parts: ReportParts;
  readonly #replicator: Pick<Replicator<unknown>, 'propose'>;
  #isInFlight = false;

  constructor(parts: ReportParts, replicator: Pick<Replicator<unknown>, 'propose'>) {
    this.#parts = parts;
    this.#replicator = replicator;
  }

  tick(nowMs: number, members: readonly MemberId[]): void {
    const { node, machine } = this.#parts;
    if (this.#isInFlight || !node.hearsLeader || machine.memory === undefined) return;
    const [own, servers] = [serverOf(node.id), members.map(serverOf)];
    const command =
      (servers.includes(own) ? machine.memory.reportCommand(own) : null) ??
      (node.leaderId === node.id ? machine.memory.removalCommand(servers) : null);
    if (command === null) return;
    this.#isInFlight = true;
    this.#replicator.propose(command, nowMs + TIMEOUT_MS, () => (this.#isInFlight = false));
  }
}
