import type { Refusal } from '#dist/replication/raft/config.js';
import { describeConfState, describeMember, describeSoftState } from '#dist/replication/raft/describe.js';
import type { ConfState, MemberId, SoftState } from '#dist/replication/raft/types.js';

/** The part of RawNode that `describeNode` prints. */
interface DescribedNode {
  readonly id: MemberId;
  readonly term: number;
  readonly votedFor: MemberId;
  readonly role: SoftState['role'];
  readonly leaderId: MemberId;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  readonly persistedIndex: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  confState(): ConfState;
}

/** Formats a node: `2 follower of 1 t3 vote none log 1..5/2 persisted 5 commit 4 applied 4 (1 2 3)`. */
export function describeNode(node: DescribedNode): string {
  return [
    `${describeMember(node.id)} ${describeSoftState(node)} t${node.term} vote ${describeMember(node.votedFor)}`,
    `log ${node.firstIndex}..${node.lastIndex}/${node.lastTerm}`,
    `persisted ${node.persistedIndex} commit ${node.commitIndex} applied ${node.appliedIndex}`,
    describeConfState(node.confState()),
  ].join(' ');
}

export function describeRefusal(result: number | Refusal): string {
  return typeof result === 'number' ? `index ${result}` : `refused: ${result}`;
}
