import type { StateMachine } from '../../../common/state-machine.ts';
import type { ConfState, Entry } from '../../raft/types.ts';
import {
  decodeEntry,
  type Proposal,
  type ReleaseRecord,
  type ReplicaRecord,
  type Slice,
} from '../log/envelope.ts';
import { membersOf } from '../members/membership.ts';
import { endsLargeCommand, type SlicedCommands } from '../log/sliced-commands.ts';

/** Learns the outcome of each proposal. It must not change the replicated state. */
export interface ProposalObserver<Result> {
  onApplied(proposal: Proposal, result: Result, index: number, beginsEntry: boolean): void;
  /** Called for a slice that does not complete its command. */
  onSlice(slice: Slice): void;
}

interface ApplierParts<Result> {
  readonly machine: Pick<StateMachine<Result>, 'apply'>;
  readonly sliced: SlicedCommands;
  readonly observer: ProposalObserver<Result> | null;
  /** Returns the configuration that a `conf-change` entry sets. */
  readonly confOf: (entry: Entry) => ConfState | null;
  /** Runs the work for a slice, which can take long if it completes a large command. */
  readonly runLong: (work: () => void, isLarge: boolean) => void;
  /** Raises the cluster version. */
  readonly upgrade: (record: ReleaseRecord, stampMs: number) => void;
  /** Applies the entries that the state machine does not see: configurations, the other records, and empty entries. */
  readonly applyOther: (entry: Entry, record: Exclude<ReplicaRecord, ReleaseRecord> | null) => void;
}

/**
 * Decodes committed entries and passes their commands to the state machine. `Replica` and `LogReplay` both use it, so a
 * recovery or a restore computes the same state as the servers. The caller advances the store's position.
 */
export class EntryApplier<Result> {
  /** Receives the commands. It can be replaced between entries. */
  machine: ApplierParts<Result>['machine'];
  readonly #parts: ApplierParts<Result>;

  constructor(parts: ApplierParts<Result>) {
    this.#parts = parts;
    this.machine = parts.machine;
  }

  apply(entry: Entry): void {
    const parts = this.#parts;
    const conf = entry.type === 'conf-change' ? parts.confOf(entry) : null;
    if (conf !== null) {
      parts.sliced.retain(membersOf(conf));
      return parts.applyOther(entry, null);
    }
    const content = decodeEntry(entry.data);
    if (content.kind === 'proposals') return this.#applyProposals(content.proposals, entry);
    if (content.kind === 'slice') return this.#applySlice(content.slice, entry);
    const record = content.kind === 'record' ? content.record : null;
    if (record?.record === 'release') parts.upgrade(record, entry.stampMs);
    else parts.applyOther(entry, record);
  }

  #applyProposals(proposals: readonly Proposal[], { index, stampMs }: Entry): void {
    const { machine } = this;
    const { sliced, observer } = this.#parts;
    const [first] = proposals;
    if (first !== undefined && sliced.begun.size > 0) sliced.hear(first.origin, first.boot);
    let beginsEntry = true;
    for (const proposal of proposals) {
      const result = machine.apply(proposal.command, stampMs, beginsEntry, index);
      observer?.onApplied(proposal, result, index, beginsEntry);
      beginsEntry = false;
    }
  }

  /** The last slice applies the whole command. */
  #applySlice(slice: Slice, entry: Entry): void {
    const { sliced, observer, runLong } = this.#parts;
    runLong(() => {
      const proposal = sliced.take(slice);
      if (proposal === null) observer?.onSlice(slice);
      else this.#applyProposals([proposal], entry);
    }, endsLargeCommand(slice));
  }
}
