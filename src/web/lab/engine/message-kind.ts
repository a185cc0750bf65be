import type { PeerMessage } from '../../../net/transport.ts';
import type { MessageKind } from '../changes.ts';

export function messageKind(message: PeerMessage): MessageKind {
  switch (message.type) {
    case 'Heartbeat':
      return 'heartbeat';
    case 'HeartbeatResponse':
      return 'heartbeat-answer';
    case 'AppendEntries':
      // An append without entries only carries the commit index.
      return message.entries.length > 0 ? 'entries' : 'heartbeat';
    case 'AppendEntriesResponse':
      return message.success ? 'entries-answer' : 'refusal';
    case 'RequestVote':
      return message.preVote ? 'pre-vote-request' : 'vote-request';
    case 'RequestVoteResponse':
      return !message.granted ? 'no-vote' : message.preVote ? 'pre-vote' : 'vote';
    case 'ReadIndex':
      return 'read';
    case 'ReadIndexResponse':
      return 'read-answer';
    case 'Forward':
      return 'forward';
    case 'InstallSnapshot':
    case 'SnapshotChunk':
      return 'snapshot';
    default:
      return 'other';
  }
}

/** Returns the first entry's term if the message has entries, otherwise the sender's term, or 0 if it has none. */
export function messageTerm(message: PeerMessage): number {
  if (message.type === 'AppendEntries' && message.entries[0] !== undefined) return message.entries[0].term;
  return 'term' in message ? message.term : 0;
}
