import type { StateMachine } from '../../common/state-machine.ts';
import { decodeConfEntry } from '../raft/confchange/encoding.ts';
import type { ConfState, Entry } from '../raft/types.ts';
import type { Store } from '../store/store.ts';
import { applyRelease } from './cluster-release.ts';
import { decodeEntry, type Proposal } from './envelope.ts';
import { AddressBook } from './members/address-book.ts';
import { membersOf } from './members/membership.ts';
import { SlicedCommands } from './sliced-commands.ts';

type Machine = Pick<StateMachine, 'apply' | 'upgrade'>;

/** The configuration that an entry sets, or null if it is a normal entry. */
export const confOf = ({ type, data }: Entry): ConfState | null =>
  type === 'conf-change' ? (decodeConfEntry(data)?.conf ?? null) : null;

/** Applies entries outside a cluster, for a recovery or a restore. It does what `Replica` does, except to the membership. */
export class LogReplay {
  readonly sliced: SlicedCommands;
  readonly #store: Store;
  readonly #machine: Machine;
  readonly #addressBook: AddressBook;

  constructor(store: Store, machine: Machine) {
    this.sliced = new SlicedCommands(store);
    this.#store = store;
    this.#machine = machine;
    this.#addressBook = new AddressBook(store);
  }

  apply(entry: Entry): void {
    const conf = confOf(entry);
    if (conf === null) this.#applyNormal(entry);
    else {
      this.sliced.retain(membersOf(conf));
      this.#addressBook.retain(conf, () => false);
    }
    this.#store.advance(entry);
  }

  #applyNormal({ data, stampMs, index }: Entry): void {
    const run = ({ origin, boot, command }: Proposal, at: number): void => {
      if (at === 0) this.sliced.hear(origin, boot);
      this.#machine.apply(command, stampMs, at === 0, index);
    };
    const content = decodeEntry(data);
    if (content.kind === 'proposals') content.proposals.forEach(run);
    const completed = content.kind === 'slice' ? this.sliced.take(content.slice) : null;
    if (completed !== null) run(completed, 0);
    const record = content.kind === 'record' ? content.record : null;
    if (record?.record === 'release')
      applyRelease({ store: this.#store, machine: this.#machine }, record, stampMs);
    if (record?.record === 'servers') this.#addressBook.apply(record);
  }
}
