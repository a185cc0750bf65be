import { isSameEndpoints, type ServerEndpoints } from '../../net/server-address.ts';
import type { Transport } from '../../net/transport.ts';
import type { RawNode } from '../../raft/raw-node.ts';
import { serverOf, type ConfState, type MemberId } from '../../raft/types.ts';
import { encodeRecord } from '../envelope.ts';
import type { ServerEntry, ServersRecord } from '../envelope.ts';
import type { AddressBook } from './address-book.ts';

export interface AddressRecorderOptions {
  readonly node: Pick<RawNode, 'id' | 'role' | 'term' | 'appliedIndex' | 'confStateAt' | 'propose'>;
  readonly places: AddressBook;
  readonly transport: Pick<Transport, 'dismiss'>;
  readonly logTimeMs: () => number;
}

/**
 * How the replicated state learns where servers are: each says so when it introduces itself, and the leader writes it down. Of a
 * server that moves, there may be two lives at two places: the one that votes counts.
 */
export class AddressRecorder {
  readonly #options: AddressRecorderOptions;
  /** What members said of themselves. */
  readonly #told = new Map<MemberId, ServerEndpoints>();
  /** What this leader wrote last, and in which term. */
  #written = { index: 0, term: 0 };
  /** Whether others can go by what this server has said of its own place. */
  #isBelieved: boolean;

  constructor(options: AddressRecorderOptions) {
    this.#options = options;
    this.#isBelieved = options.places.isReplicated;
  }

  /** Whether what was written last may not be executed yet. */
  get isInFlight(): boolean {
    const { node } = this.#options;
    return this.#written.term === node.term && this.#written.index > node.appliedIndex;
  }

  hear(member: MemberId, place: ServerEndpoints): void {
    this.#told.set(member, place);
  }

  tick(): void {
    const { node, places } = this.#options;
    if (!places.isReplicated) return;
    if (!this.#isBelieved) this.#introduceAnew();
    if (node.role !== 'leader' || this.isInFlight) return;
    const { own } = places;
    if (own !== undefined && places.believes(serverOf(node.id), own)) this.#told.set(node.id, own);
    const entries = this.#news(node.confStateAt(node.appliedIndex));
    if (Object.keys(entries).length > 0) this.write(entries);
  }

  /**
   * Only where the state has all places do others go by what a server says of its own. One that joins, or was away, did not know that it has
   * them when it introduced itself. But a voter that is where the state had it from the first is found there anyway.
   */
  #introduceAnew(): void {
    const { node, places, transport } = this.#options;
    this.#isBelieved = true;
    const server = serverOf(node.id);
    const { own } = places;
    const { at } = places.entryOf(server) ?? {};
    const isVoter = node.confStateAt(node.appliedIndex).voters.includes(node.id);
    if (isVoter && own !== undefined && at != null && isSameEndpoints(at, own)) return;
    for (const other of places.addresses.keys()) if (other !== server) transport.dismiss(other);
  }

  /** As the leader. */
  write(entries: ServersRecord['entries']): void {
    const { node, logTimeMs } = this.#options;
    const index = node.propose(encodeRecord({ record: 'servers', entries }), logTimeMs());
    if (typeof index === 'number') this.#written = { index, term: node.term };
  }

  /** What the state does not say of the members yet. */
  #news(conf: ConfState): Record<string, ServerEntry> {
    const { places } = this.#options;
    const news: Record<string, ServerEntry> = {};
    for (const [member, { host, logPort, clients }] of this.#told) {
      const server = serverOf(member);
      const entry: ServerEntry = places.entryOf(server) ?? { at: null };
      if (lifeThatCounts(conf, server, entry) !== member) continue;
      const at = { host, logPort, clients };
      if (entry.at !== null && isSameEndpoints(entry.at, at)) continue;
      const { to, ...rest } = entry;
      const isElsewhere = to !== undefined && !isSameEndpoints(to, at);
      news[server] = { ...rest, at, ...(isElsewhere && { to }) };
    }
    return news;
  }
}

/** The one that votes; of a server that only copies, the earliest: the next one takes its place when it has caught up. */
function lifeThatCounts(conf: ConfState, server: number, { copy }: ServerEntry): MemberId | undefined {
  const isOne = (member: MemberId): boolean => serverOf(member) === server;
  return copy === true ? conf.learners.find(isOne) : conf.voters.findLast(isOne);
}
