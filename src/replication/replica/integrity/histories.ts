import type { PeerHistory } from '../../net/transport.ts';
import { soleVoter } from '../../raft/confchange/apply.ts';
import { jointVoteResult } from '../../raft/quorum.ts';
import type { RawNode } from '../../raft/raw-node.ts';
import { serverOf } from '../../raft/types.ts';
import type { Store } from '../../../storage/store/store.ts';
import { committedTimeline, contradicts } from '../members/timeline.ts';
import type { Damage } from './damage.ts';

interface HistoriesParts {
  readonly node: RawNode;
  readonly store: Store;
}

/**
 * Keeps two histories of one cluster apart (docs/adr/0086-two-histories.md). They arise when a quorum, such as a sole voter, returns
 * from older copies of its data. Peers compare what they have committed before they exchange any message, so that neither side
 * deposes the other's leader.
 */
export class Histories {
  readonly #parts: HistoriesParts;
  readonly #damage: Pick<Damage, 'excludeDiverged' | 'isQuarantined'>;

  constructor(parts: HistoriesParts, damage: Pick<Damage, 'excludeDiverged' | 'isQuarantined'>) {
    this.#parts = parts;
    this.#damage = damage;
  }

  own(): PeerHistory {
    const { node, store } = this.#parts;
    return {
      ...committedTimeline(store, node),
      leads: node.role === 'leader' && !this.#damage.isQuarantined ? node.confState().voters : [],
    };
  }

  /** Returns the reason to reject a peer with this history, or null. Excludes this server if only the peer's side can continue. */
  compare(serverId: number, theirs: PeerHistory): string | null {
    const { node, store } = this.#parts;
    if (!contradicts(committedTimeline(store, node), theirs) && !this.#lacksEntries(theirs)) return null;
    if (this.#isOutvoted(theirs)) {
      node.stepDown();
      this.#damage.excludeDiverged(serverId);
    }
    return (
      `servers ${serverOf(node.id)} and ${serverId} have different histories, because one of them has returned from an older copy ` +
      'of its data: see kvraft status'
    );
  }

  /** A sole voter is in every quorum, so its log has all committed entries, even before it has elected itself. */
  #lacksEntries({ terms, lastIndex }: PeerHistory): boolean {
    const { node } = this.#parts;
    if (soleVoter(node.confState()) !== node.id || lastIndex <= node.commitIndex) return false;
    return node.termAt(lastIndex) !== terms.at(-1)?.[0];
  }

  /** Whether the peer is a leader, and this server has no quorum without that leader's voters. */
  #isOutvoted({ leads }: PeerHistory): boolean {
    const conf = this.#parts.node.confState();
    return leads.length > 0 && jointVoteResult(conf, (voter) => !leads.includes(voter)) !== 'won';
  }
}
