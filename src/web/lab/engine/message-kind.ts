import type { PeerMessage } from '../../../net/transport.ts';
import type { MessageKind } from '../changes.ts';

export function messageKind(message: PeerMessage): MessageKind {
  switch (message.type) {
    case 'Heartbeat':
      return 'heartbeat';
    case 'HeartbeatResponse':
      return 'heartbeat-answer';
    case 'AppendEntries':
      // Without entries it tells how far the log is committed.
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

/** The term that its sender is in; of the first entry, where there are entries; 0: it says none. */
export function messageTerm(message: PeerMessage): number {
  if (message.type === 'AppendEntries' && message.entries[0] !== undefined) return message.entries[0].term;
  return 'term' in message ? message.term : 0;
}
