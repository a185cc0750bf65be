import { isServerMessage, type PeerMessage } from '../../replication/net/transport.ts';
import { describeViewMessage, describeServerMessage } from '../../replication/primary-backup/describe.ts';
import { describeMessage } from '../../replication/raft/describe.ts';

/** Formats a message between two machines as one line of the trace. */
export function describePeerMessage(from: number, to: number, message: PeerMessage): string {
  switch (message.type) {
    case 'Forward':
      return `${from}->${to} Forward ${message.proposal} of ${message.data.length} bytes`;
    case 'ForwardRefused':
      return `${from}->${to} ForwardRefused ${message.proposal} ${message.reason}`;
    case 'SnapshotChunk':
      return `${from}->${to} t${message.term} SnapshotChunk ${message.seq} of ${message.index}${message.last ? ', last' : ''}`;
    case 'SnapshotAck':
      return `${from}->${to} SnapshotAck ${message.failed ? 'failed' : message.next}`;
    case 'LogTime':
      return `${from}->${to} LogTime ${message.logTimeMs}`;
    case 'ClockRequest':
      return `${from}->${to} ClockRequest`;
    case 'ClockResponse':
      return `${from}->${to} ClockResponse ${message.wallMs}`;
    case 'DiskSpace':
      return `${from}->${to} DiskSpace ${message.level}`;
    case 'Stalled':
      return `${from}->${to} Stalled for ${message.elapsedMs} ms`;
    case 'FitnessReport':
      return `${from}->${to} FitnessReport defect ${message.defect}, sync ${message.syncMs} ms, paused ${message.pausedPercent}%`;
    case 'ForwardOverdue':
    case 'FitnessRequest':
    case 'Join':
      return `${from}->${to} ${message.type}`;
    case 'Ping':
    case 'ViewNotice':
      return `${from}->${to} ${describeViewMessage(message)}`;
    default:
      return isServerMessage(message) ? describeServerMessage(message) : describeMessage(message);
  }
}
