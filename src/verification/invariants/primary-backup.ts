import { assert } from '../../base/assert.ts';
import type { MemberId } from '../../replication/raft/types.ts';
import type { PrimaryBackup } from '../../replication/primary-backup/primary-backup.ts';
import {
  sameIncarnation,
  type Incarnation,
  type PrepareOk,
  type ServerMessage,
  type View,
} from '../../replication/primary-backup/types.ts';
import { isAcknowledged, type ViewState } from '../../replication/primary-backup/view-state.ts';

interface Known {
  readonly view: number;
  readonly checksum: number;
}

/**
 * Cluster-wide invariants of the primary-backup engine, checked after every step: each view has one primary,
 * all logs agree, no committed operation is lost, and every view change is legal.
 */
export class PrimaryBackupInvariants {
  /** Every view ever created, by number. */
  readonly #views = new Map<number, View>();
  /** The view and checksum of every committed operation, by operation number. */
  readonly #committed: Known[] = [];
  /** Each server's commit number and view when it was last observed. */
  readonly #seen = new Map<MemberId, { committed: number; view: number }>();
  #highest: ViewState | null = null;

  /** The highest operation number that any server has known to be committed. */
  get commitIndex(): number {
    return this.#committed.length;
  }

  /** Checks a server after a step. */
  observe(node: PrimaryBackup): void {
    const seen = this.#seen.get(node.id) ?? { committed: 0, view: 0 };
    assert(
      node.view.number === 0 || node.term === node.view.number,
      "a server's term must be the number of its latest view",
    );
    assert(node.term >= seen.view, `server ${node.id} went back from view ${seen.view} to ${node.term}`);
    assert(
      node.commitIndex >= seen.committed,
      `the commit number of server ${node.id} fell below ${seen.committed}`,
    );
    this.#checkView(node.view);
    const took = node.viewRole === 'primary' && node.view.number !== seen.view;
    if (took) this.#checkTakeover(node);
    this.#checkCommitted(node, seen.committed);
    this.#seen.set(node.id, { committed: node.commitIndex, view: node.term });
  }

  /** Records a restart. The server may have lost state that was not on disk. */
  restarted(node: PrimaryBackup): void {
    this.#seen.set(node.id, { committed: node.commitIndex, view: node.term });
  }

  /** Checks that whatever an outgoing message promises is durable. */
  sent(message: ServerMessage, durable: { readonly term: number; readonly lastIndex: number }): void {
    if (message.type === 'PrepareOk') this.#checkAcceptance(message, durable);
  }

  /** Checks a monitor after a step: every view change must be legal. */
  observeViews(state: ViewState): void {
    const before = this.#highest;
    this.#checkView(state.view);
    if (before === null || state.view.number > before.view.number) {
      if (before !== null) this.#checkSuccession(before, state);
      this.#highest = state;
    } else if (state.view.number === before.view.number) {
      // A lagging monitor may know less than one that was observed earlier.
      const more = state.inSync || isAcknowledged(state);
      if (more) this.#highest = { ...state, inSync: state.inSync || before.inSync };
    }
  }

  #checkView(view: View): void {
    if (view.number === 0) return;
    const known = this.#views.get(view.number);
    if (known === undefined) {
      this.#views.set(view.number, view);
      return;
    }
    const same = sameIncarnation(known.primary, view.primary) && sameIncarnation(known.backup, view.backup);
    assert(same, `two different views have the number ${view.number}`);
  }

  /** Checks the specification's rule for view changes, independently of the production code. */
  #checkSuccession(before: ViewState, { view }: ViewState): void {
    if (view.number !== before.view.number + 1) return; // Some views were not observed.
    const { primary, backup } = before.view;
    if (primary === null || view.primary === null) return;
    const restarts = (incarnation: Incarnation | null): boolean =>
      incarnation !== null &&
      view.primary !== null &&
      incarnation.server === view.primary.server &&
      incarnation.folder === view.primary.folder &&
      incarnation.boot < view.primary.boot;
    if (!isAcknowledged(before)) {
      assert(restarts(primary), `view ${view.number} follows one that was not acknowledged`);
      return;
    }
    const stays = sameIncarnation(primary, view.primary) || restarts(primary);
    const promoted = before.inSync && (sameIncarnation(backup, view.primary) || restarts(backup));
    assert(stays || promoted, `the primary of view ${view.number} was not in sync in the previous view`);
  }

  /** Checks that a new primary has every committed operation. */
  #checkTakeover(node: PrimaryBackup): void {
    const { number } = node.view;
    assert(
      node.lastIndex >= this.#committed.length,
      `the primary of view ${number} has only ${node.lastIndex} of ${this.#committed.length} committed operations`,
    );
    for (let index = node.firstIndex; index <= this.#committed.length; index++) {
      const known = this.#committed[index - 1];
      assert(
        node.termAt(index) === known?.view,
        `the primary of view ${number} has a different operation ${index}`,
      );
    }
  }

  #checkCommitted(node: PrimaryBackup, from: number): void {
    for (let index = Math.max(from + 1, node.firstIndex); index <= node.commitIndex; index++) {
      const [entry] = node.entries(index, index + 1);
      assert(entry !== undefined, `operation ${index} is missing from the log of server ${node.id}`);
      const checksum = entry.data.reduce((sum, byte) => Math.imul(sum, 31) + byte, entry.stampMs) | 0;
      const known = this.#committed[index - 1];
      if (known === undefined) {
        assert(
          index === this.#committed.length + 1,
          `operation ${index} was committed before its predecessors`,
        );
        this.#committed.push({ view: entry.term, checksum });
        continue;
      }
      assert(
        known.view === entry.term && known.checksum === checksum,
        `server ${node.id} committed an operation ${index} that differs from the one committed earlier`,
      );
    }
  }

  #checkAcceptance(message: PrepareOk, durable: { readonly term: number; readonly lastIndex: number }): void {
    assert(durable.term >= message.view, `server ${message.from} replied in a view that is not on its disk`);
    if (!message.accepted) return;
    assert(
      durable.lastIndex >= message.index,
      `server ${message.from} accepted ${message.index} but has only ${durable.lastIndex} on its disk`,
    );
  }
}
