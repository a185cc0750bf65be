import { decodeConfEntry } from './confchange/encoding.ts';
import type { Ready } from './ready.ts';
import type {
  ConfChange,
  ConfChangeStep,
  ConfState,
  Entry,
  HardState,
  MemberId,
  Message,
  ReadState,
  SnapshotMeta,
  SoftState,
} from './types.ts';
import { NO_MEMBER, generationOf, serverOf } from './types.ts';

/** How many bytes of an entry's data are printed. For longer data, the total size follows. */
const DATA_BYTES_SHOWN = 40;
/** How many entries of a list are printed. For a longer list, only the first and last are. */
const ENTRIES_SHOWN = 6;

/** Formats a member id: `3`, `3.1` after the server's first rebuild, or `none`. */
export function describeMember(member: MemberId): string {
  if (member === NO_MEMBER) return 'none';
  const generation = generationOf(member);
  return generation === 0 ? String(serverOf(member)) : `${serverOf(member)}.${generation}`;
}

const members = (list: readonly MemberId[]): string => `(${list.map(describeMember).join(' ')})`;

/** Formats a configuration, for example `(1 2 3)` or `(1 2 3)&(1 4) learners(5) next(6)`. */
export function describeConfState(conf: ConfState): string {
  let line = members(conf.voters);
  if (conf.votersOutgoing.length > 0) line += `&${members(conf.votersOutgoing)}`;
  if (conf.learners.length > 0) line += ` learners${members(conf.learners)}`;
  if (conf.learnersNext.length > 0) line += ` next${members(conf.learnersNext)}`;
  return line;
}

const stepSigns: Record<ConfChangeStep['type'], string> = {
  'add-voter': '+',
  'add-learner': '~',
  remove: '-',
};

/** Formats a membership change: `+4 ~5 -2` (voter, learner, removed), or `leave-joint`. */
export function describeConfChange(change: ConfChange): string {
  if (change.steps.length === 0) return 'leave-joint';
  return change.steps.map((step) => stepSigns[step.type] + describeMember(step.member)).join(' ');
}

/** Formats printable ASCII in quotes and other data in hexadecimal. Long data is truncated. */
export function describeData(data: Uint8Array): string {
  const shown = data.subarray(0, DATA_BYTES_SHOWN);
  const rest = data.length > shown.length ? `…${data.length}B` : '';
  const printable = shown.every((byte) => byte >= 0x20 && byte < 0x7f && byte !== 0x22 && byte !== 0x5c);
  return printable
    ? `"${Buffer.from(shown).toString('latin1')}"${rest}`
    : `x${Buffer.from(shown).toString('hex')}${rest}`;
}

/** Formats an entry as index, term and data: `7/2 "set x"`. A nonzero timestamp follows an `@`. */
export function describeEntry(entry: Entry): string {
  const stamp = entry.stampMs === 0 ? '' : `@${entry.stampMs}`;
  const position = `${entry.index}/${entry.term}${stamp}`;
  if (entry.type === 'conf-change') {
    const content = decodeConfEntry(entry.data);
    return `${position} conf ${content === null ? describeData(entry.data) : describeConfChange(content.change)}`;
  }
  return entry.data.length === 0 ? `${position} no-op` : `${position} ${describeData(entry.data)}`;
}

/** Formats entries in brackets. A long list is shown as its first entry, last entry and length. */
export function describeEntries(entries: readonly Entry[]): string {
  if (entries.length <= ENTRIES_SHOWN) return `[${entries.map(describeEntry).join(', ')}]`;
  const first = entries[0] as Entry;
  const last = entries.at(-1) as Entry;
  return `[${describeEntry(first)} … ${describeEntry(last)}, ${entries.length} entries]`;
}

export function describeHardState(state: HardState): string {
  return `term ${state.term} vote ${describeMember(state.votedFor)} commit ${state.commitIndex}`;
}

/** Formats a role: `leader`, `candidate`, `follower of 2`, or `follower` if no leader is known. */
export function describeSoftState({ role, leaderId }: SoftState): string {
  return role === 'leader' || leaderId === NO_MEMBER ? role : `${role} of ${describeMember(leaderId)}`;
}

export function describeSnapshot(snapshot: SnapshotMeta): string {
  const stamp = snapshot.stampMs === 0 ? '' : `@${snapshot.stampMs}`;
  return `${snapshot.index}/${snapshot.term}${stamp} ${describeConfState(snapshot.confState)}`;
}

export function describeReadState(read: ReadState): string {
  const stamp = read.stampMs === 0 ? '' : ` @${read.stampMs}`;
  return `#${read.context} at ${read.index}${stamp}`;
}

/** Formats a message as sender, receiver, term and content: `1->2 t3 Append prev 4/2 commit 4 [5/3 "x"]`. */
export function describeMessage(message: Message): string {
  return `${describeMember(message.from)}->${describeMember(message.to)} t${message.term} ${body(message)}`;
}

function body(message: Message): string {
  switch (message.type) {
    case 'RequestVote': {
      const kind = message.preVote ? 'PreVote' : 'RequestVote';
      return `${kind} last ${message.lastLogIndex}/${message.lastLogTerm}${message.transfer ? ' transfer' : ''}`;
    }
    case 'RequestVoteResponse':
      return `${message.preVote ? 'PreVote' : 'Vote'} ${message.granted ? 'granted' : 'refused'}`;
    case 'AppendEntries': {
      const prev = `prev ${message.prevLogIndex}/${message.prevLogTerm}`;
      return `Append ${prev} commit ${message.leaderCommit} ${describeEntries(message.entries)}`;
    }
    case 'AppendEntriesResponse':
      return message.success
        ? `Appended ${message.index}`
        : `Rejected ${message.index} hint ${message.hintIndex}/${message.hintTerm}`;
    case 'Heartbeat':
      return `Heartbeat commit ${message.leaderCommit}${round(message.readRound)}${message.isLease === true ? ' for a lease' : ''}${message.isSilent === true ? ' silent' : ''}`;
    case 'HeartbeatResponse':
      return `HeartbeatAck${round(message.readRound)}`;
    case 'InstallSnapshot':
      return `Snapshot ${describeSnapshot(message.snapshot)}`;
    case 'TimeoutNow':
      return 'TimeoutNow';
    case 'ReadIndex':
      return `ReadIndex #${message.context}`;
    case 'ReadIndexResponse':
      return `ReadIndexAck ${describeReadState(message)}`;
  }
}

const round = (readRound: number): string => (readRound === 0 ? '' : ` round ${readRound}`);

/** Formats the non-empty parts of a Ready, in the order in which they must be carried out. */
export function describeReady(ready: Ready): string {
  const parts = [`ready ${ready.seq}`];
  if (ready.softState !== null) parts.push(describeSoftState(ready.softState));
  if (ready.hardState !== null) parts.push(describeHardState(ready.hardState));
  if (ready.snapshot !== null) parts.push(`snapshot ${describeSnapshot(ready.snapshot)}`);
  if (ready.entries.length > 0) parts.push(`entries ${describeEntries(ready.entries)}`);
  if (ready.mustSync) parts.push('sync');
  if (ready.messages.length > 0) parts.push(`send ${messages(ready.messages)}`);
  if (ready.messagesAfterAppend.length > 0) parts.push(`send after ${messages(ready.messagesAfterAppend)}`);
  if (ready.committedEntries.length > 0) parts.push(`apply ${describeEntries(ready.committedEntries)}`);
  if (ready.readStates.length > 0) parts.push(`reads ${ready.readStates.map(describeReadState).join(', ')}`);
  if (ready.snapshotsWanted.length > 0) parts.push(`snapshot wanted by ${members(ready.snapshotsWanted)}`);
  return parts.join('; ');
}

const messages = (list: readonly Message[]): string => `{${list.map(describeMessage).join('; ')}}`;
