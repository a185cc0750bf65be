import { decodeCommand } from '../../../state/commands.ts';
import type { Op } from '../../../api/ops.ts';
import type { PeerMessage } from '../../../replication/net/transport.ts';
import { NO_MEMBER, serverOf, type Entry, type MemberId } from '../../../replication/raft/types.ts';
import { decodeEntry } from '../../../replication/replica/log/envelope.ts';
import type { Scheduler } from '../../../verification/sim/scheduler.ts';
import type { SimCluster } from '../../../verification/sim/sim-cluster.ts';
import type { SimServer } from '../../../verification/sim/sim-server.ts';
import type { Change, ServerState, MessageKind } from '../changes.ts';

/** The number of keys that fit beside a server on the stage. */
const KEYS_SHOWN = 3;
/** A disk is labelled as slow if its syncs take at least this long. */
const SLOW_SYNC_MS = 20;
const HOUR_MS = 3_600_000;

const CHARACTERS_MAX = 24;

const idOf = (member: MemberId): number | null => (member === NO_MEMBER ? null : serverOf(member));

/** The last recorded state of a server. */
interface Known {
  readonly signature: string;
  readonly state: ServerState;
  untilMs: number;
}

type Terms = ServerState['terms'];

/** Records the events of a simulated cluster without affecting the run. */
export class Recorder {
  readonly #cluster: SimCluster;
  readonly #scheduler: Scheduler;
  readonly #emit: (change: Change) => void;
  readonly #known = new Map<number, Known>();
  readonly #links = new Map<string, string>();
  /** The entries already recorded, identified by index and term. */
  readonly #entries = new Set<string>();
  /** The keys that clients have used. */
  readonly #keys = new Set<string>();
  readonly #wallOffsetsMs: ReadonlyMap<number, number>;
  #requests = 0;

  constructor(cluster: SimCluster, scheduler: Scheduler, emit: (change: Change) => void) {
    this.#cluster = cluster;
    this.#scheduler = scheduler;
    this.#emit = emit;
    this.#wallOffsetsMs = new Map(cluster.servers.map(({ id, skew }) => [id, skew.wallOffsetMs]));
    cluster.onChange = (server) => this.look(server);
    cluster.network.onLinksChange = () => this.#recordLinks();
    cluster.network.onDeparture = (from, to, message, arrivesMs) =>
      emit({
        type: 'message',
        atMs: scheduler.nowMs,
        arrivesMs,
        from,
        to,
        kind: messageKind(message),
        term: messageTerm(message),
      });
    for (const server of cluster.servers) this.look(server);
  }

  /** Records a client request. Returns a function that records its outcome. */
  recordRequest(
    client: string,
    server: number,
    text: string,
    key?: string,
  ): (outcome: 'ok' | 'failed' | 'unknown', text: string) => void {
    const id = ++this.#requests;
    if (key !== undefined && this.#keys.size < KEYS_SHOWN) this.#keys.add(key);
    this.#emit({
      type: 'request',
      atMs: this.#scheduler.nowMs,
      id,
      client,
      server,
      text: shorten(text.trimEnd()),
    });
    return (outcome, answer) =>
      this.#emit({ type: 'answer', atMs: this.#scheduler.nowMs, id, outcome, text: shorten(answer) });
  }

  /** Records a server's state if it has changed. */
  look(server: SimServer): void {
    const before = this.#known.get(server.id);
    const signature = signatureOf(server);
    if (before?.signature !== signature) {
      const state = this.#stateOf(server, before?.state);
      this.#known.set(server.id, { signature, state, untilMs: before?.untilMs ?? 0 });
      this.#emit({ type: 'server', atMs: this.#scheduler.nowMs, id: server.id, state });
    }
    this.#recordTimer(server);
  }

  #stateOf(server: SimServer, before: ServerState | undefined): ServerState {
    const node = server.open?.replica.node;
    const troubles = this.#troublesOf(server);
    const refusal = server.refusal ?? '';
    if (node === undefined) {
      const { term, votedFor, lastIndex } = server.promised;
      const known = before ?? NOTHING;
      const kept = { term, votedFor: idOf(votedFor), lastIndex, durableIndex: lastIndex };
      return {
        ...known,
        ...kept,
        isUp: false,
        refusal,
        role: 'follower',
        leaderId: null,
        heard: [],
        troubles,
      };
    }
    return {
      isUp: true,
      refusal,
      role: node.role,
      term: node.term,
      votedFor: idOf(node.votedFor),
      leaderId: idOf(node.leaderId),
      firstIndex: node.firstIndex,
      lastIndex: node.lastIndex,
      terms: this.#termsOf(node.entries(node.firstIndex, node.lastIndex + 1)),
      durableIndex: Math.min(node.persistedIndex, node.lastIndex),
      commitIndex: node.commitIndex,
      keys: this.#keysOf(server),
      heard: heardBy(server),
      troubles,
    };
  }

  #termsOf(entries: readonly Entry[]): Terms {
    const terms: [number, number][] = [];
    for (const entry of entries) {
      if (terms.at(-1)?.[1] !== entry.term) terms.push([entry.index, entry.term]);
      const name = `${entry.index}/${entry.term}`;
      if (this.#entries.has(name)) continue;
      this.#entries.add(name);
      this.#emit({ type: 'entry', index: entry.index, term: entry.term, text: entryText(entry) });
    }
    return terms;
  }

  #keysOf({ open }: SimServer): string[] {
    return [...this.#keys].flatMap((key) => {
      const record = open?.machine.get(key);
      return record === undefined ? [] : [shorten(`${key} = ${textOf(record.value)}`)];
    });
  }

  #troublesOf({ id, disk, skew, process }: SimServer): string[] {
    const jumpMs = skew.wallOffsetMs - (this.#wallOffsetsMs.get(id) ?? 0);
    const hours = Number((jumpMs / HOUR_MS).toFixed(1));
    return [
      ...(process?.isPaused === true ? ['frozen'] : []),
      ...(disk.faults.syncMsMin >= SLOW_SYNC_MS ? ['slow disk'] : []),
      ...(disk.capacityBytes === Infinity ? [] : ['full disk']),
      ...(hours === 0 ? [] : [`clock ${hours > 0 ? '+' : '−'}${Math.abs(hours)} h`]),
    ];
  }

  /** Records the election timer only when it is reset, because the page can interpolate the countdown. */
  #recordTimer(server: SimServer): void {
    const known = this.#known.get(server.id);
    const node = server.open?.replica.node;
    if (known === undefined || node === undefined) return;
    const { nowMs } = this.#scheduler;
    const tickMs = this.#cluster.world.replica.tickMs / server.skew.rate;
    const { elapsed, ticks } = node.patience;
    const untilMs = nowMs + (ticks - elapsed) * tickMs;
    if (Math.abs(untilMs - known.untilMs) <= 1.5 * tickMs) return;
    known.untilMs = untilMs;
    const fromMs = nowMs - elapsed * tickMs;
    this.#emit({ type: 'patience', atMs: nowMs, id: server.id, fromMs, untilMs });
  }

  #recordLinks(): void {
    const { network, servers } = this.#cluster;
    for (const { id: from } of servers) {
      for (const { id: to } of servers) {
        if (from === to) continue;
        const isCut = network.isCut(from, to);
        const slowMs = network.slownessMs(from, to);
        const pair = `${from}>${to}`;
        const now = `${isCut} ${slowMs}`;
        if ((this.#links.get(pair) ?? 'false 0') === now) continue;
        this.#links.set(pair, now);
        this.#emit({ type: 'link', atMs: this.#scheduler.nowMs, from, to, isCut, slowMs });
      }
    }
  }
}

const NOTHING: ServerState = {
  isUp: false,
  refusal: '',
  role: 'follower',
  term: 0,
  votedFor: null,
  leaderId: null,
  firstIndex: 1,
  lastIndex: 0,
  terms: [],
  durableIndex: 0,
  commitIndex: 0,
  keys: [],
  heard: [],
  troubles: [],
};

const heardBy = ({ id, open }: SimServer): number[] =>
  (open?.replica.node.progress() ?? [])
    .filter(({ member, recentActive }) => recentActive && serverOf(member) !== id)
    .map(({ member }) => serverOf(member));

/** A cheap fingerprint that changes whenever the server's state does. */
function signatureOf(server: SimServer): string {
  const { open, disk, skew, refusal, process } = server;
  const machine = `${process?.isPaused} ${disk.capacityBytes} ${disk.faults.syncMsMin} ${skew.wallOffsetMs} ${refusal}`;
  if (open === null) return machine;
  const { node } = open.replica;
  const log = `${node.firstIndex} ${node.lastIndex} ${node.lastTerm} ${node.persistedIndex} ${node.commitIndex}`;
  const vote = `${node.role} ${node.term} ${node.votedFor} ${node.leaderId}`;
  return `${machine} ${log} ${vote} ${open.store.position.index} ${heardBy(server).join('.')}`;
}

/** Returns a short label for a log entry. */
function entryText(entry: Entry): string {
  if (entry.type === 'conf-change') return 'members';
  const content = decodeEntry(entry.data);
  if (content.kind === 'empty') return 'new leader';
  if (content.kind === 'record') return content.record.record;
  if (content.kind === 'slice') return 'part of a large command';
  const texts = content.proposals.flatMap(({ command }) => commandTexts(command));
  const [first = '', ...more] = texts;
  return more.length === 0 ? first : `${first} +${more.length}`;
}

function commandTexts(bytes: Uint8Array): string[] {
  const command = decodeCommand(bytes);
  if (command === null) return ['?'];
  return command.command === 'batch' ? command.ops.map(opText) : [command.command];
}

function opText(op: Op): string {
  if (!('key' in op)) return op.op;
  if (op.op === 'delete') return shorten(`delete ${op.key}`);
  if (!('value' in op)) return shorten(`${op.op} ${op.key}`);
  const sign = op.op === 'append' ? '+=' : '=';
  return shorten(`${op.key} ${sign} ${textOf(op.value)}`);
}

/** Decodes the start of a value. The lab's clients write only text. */
const textOf = (value: Uint8Array): string =>
  Buffer.from(value.subarray(0, 4 * CHARACTERS_MAX))
    .toString('utf8')
    .trimEnd();

const shorten = (text: string): string =>
  text.length <= CHARACTERS_MAX ? text : `${text.slice(0, CHARACTERS_MAX - 1)}…`;

function messageKind(message: PeerMessage): MessageKind {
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
function messageTerm(message: PeerMessage): number {
  if (message.type === 'AppendEntries' && message.entries[0] !== undefined) return message.entries[0].term;
  return 'term' in message ? message.term : 0;
}
