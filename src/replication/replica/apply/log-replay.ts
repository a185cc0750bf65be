import type { StateMachine } from '../../../common/state-machine.ts';
import { decodeConfEntry } from '../../raft/confchange/encoding.ts';
import type { ConfState, Entry } from '../../raft/types.ts';
import type { Store } from '../../../storage/store/store.ts';
import { applyRelease } from '../members/cluster-release.ts';
import { EntryApplier } from './entry-applier.ts';
import { AddressBook } from '../members/address-book.ts';
import { extendTimeline } from '../members/timeline.ts';
import { SlicedCommands } from '../log/sliced-commands.ts';

export type ReplayedMachine = Pick<StateMachine, 'apply' | 'upgrade'>;

/** The configuration that an entry sets, or null if it is a normal entry. */
export const confOf = ({ type, data }: Entry): ConfState | null =>
  type === 'conf-change' ? (decodeConfEntry(data)?.conf ?? null) : null;

/** Applies entries outside a cluster, for a recovery or a restore. It does what `Replica` does, except to the membership. */
export class LogReplay {
  readonly sliced: SlicedCommands;
  readonly #store: Store;
  readonly #applier: EntryApplier<unknown>;

  constructor(store: Store, machine: ReplayedMachine) {
    this.sliced = new SlicedCommands(store);
    this.#store = store;
    const addressBook = new AddressBook(store);
    this.#applier = new EntryApplier({
      machine,
      sliced: this.sliced,
      observer: null,
      confOf,
      runLong: (work) => work(),
      upgrade: (record, stampMs) => applyRelease({ store, machine }, record, stampMs),
      applyOther(entry, record) {
        const conf = confOf(entry);
        if (conf !== null) addressBook.retain(conf, () => false);
        if (record?.record === 'servers') addressBook.apply(record);
      },
    });
  }

  apply(entry: Entry): void {
    this.#applier.apply(entry);
    extendTimeline(this.#store, entry);
    this.#store.advance(entry);
  }
}
