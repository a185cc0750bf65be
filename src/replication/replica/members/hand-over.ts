import type { PeerProgress, RawNode } from '../../raft/raw-node.ts';
import type { MemberId } from '../../raft/types.ts';

type Leading = Pick<RawNode, 'id' | 'role' | 'progress' | 'transferLeadership'>;

/**
 * Transfers leadership to the most up-to-date active voter that `mayLead` accepts. Returns false if no
 * transfer was started.
 */
export function handOver(node: Leading, mayLead: (member: MemberId) => boolean = () => true): boolean {
  if (node.role !== 'leader') return false;
  const successors = activeVoters(node).filter(({ member }) => mayLead(member));
  const best = successors.toSorted((a, b) => b.matchIndex - a.matchIndex)[0];
  return best !== undefined && node.transferLeadership(best.member);
}

export function activeVoters(node: Leading): PeerProgress[] {
  return node.progress().filter((peer) => peer.member !== node.id && !peer.isLearner && peer.recentActive);
}
