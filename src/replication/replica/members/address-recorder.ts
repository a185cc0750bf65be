import { isSameEndpoints, type ServerEndpoints } from '../../net/server-address.ts';
import type { Transport } from '../../net/transport.ts';
import type { RawNode } from '../../raft/raw-node.ts';
import { serverOf, type ConfState, type MemberId } from '../../raft/types.ts';
import { encodeRecord } from '../log/envelope.ts';
import type { ServerEntry, ServersRecord, WitnessSet } from '../log/envelope.ts';
import type { AddressBook } from './address-book.ts';

export interface AddressRecorderOptions {
  readonly node: Pick<RawNode, 'id' | 'role' | 'term' | 'appliedIndex' | 'confStateAt' | 'propose'>;
  readonly addressBook: AddressBook;
  readonly transport: Pick<Transport, 'dismiss'>;
  readonly logTimeMs: () => number;
}

/**
 * Writes server addresses to the replicated state: each server announces its address in the handshake, and
 * the leader appends it to the log. A moving server can have two incarnations at two addresses; the voting
 * one counts.
 */
export class AddressRecorder {
  readonly #options: AddressRecorderOptions;
  /** The address that each member announced. */
  readonly #announced = new Map<MemberId, ServerEndpoints>();
  /** The index and term of the last record that this leader appended. */
  #written = { index: 0, term: 0 };
  /** Whether this server has announced its address as replicated, so that peers use it. */
  #hasAnnounced: boolean;

  constructor(options: AddressRecorderOptions) {
    this.#options = options;
    this.#hasAnnounced = options.addressBook.isReplicated;
  }

  /** Whether the last appended record may not be applied yet. */
  get isInFlight(): boolean {
    const { node } = this.#options;
    return this.#written.term === node.term && this.#written.index > node.appliedIndex;
  }

  hear(member: MemberId, endpoints: ServerEndpoints): void {
    this.#announced.set(member, endpoints);
  }

  tick(): void {
    const { node, addressBook } = this.#options;
    if (!addressBook.isReplicated) return;
    if (!this.#hasAnnounced) this.#reannounce();
    if (node.role !== 'leader' || this.isInFlight) return;
    const { own } = addressBook;
    if (own !== undefined && addressBook.isUsableAddress(serverOf(node.id), own))
      this.#announced.set(node.id, own);
    const entries = this.#news(node.confStateAt(node.appliedIndex));
    if (Object.keys(entries).length > 0) this.write(entries);
  }

  /**
   * Reconnects to all peers to announce this server's address again. Peers use an announced address only if
   * it is marked as replicated, and a server that has just joined or was down did not know that at its first
   * handshake. A voter that is still at its recorded address is reachable anyway.
   */
  #reannounce(): void {
    const { node, addressBook, transport } = this.#options;
    this.#hasAnnounced = true;
    const server = serverOf(node.id);
    const { own } = addressBook;
    const { at } = addressBook.entryOf(server) ?? {};
    const isVoter = node.confStateAt(node.appliedIndex).voters.includes(node.id);
    if (isVoter && own !== undefined && at != null && isSameEndpoints(at, own)) return;
    for (const other of addressBook.addresses.keys()) if (other !== server) transport.dismiss(other);
  }

  /** Appends a record with these entries. Only the leader calls this. */
  write(entries: ServersRecord['entries'], witnesses?: WitnessSet): void {
    const { node, logTimeMs } = this.#options;
    const index = node.propose(
      encodeRecord({ record: 'servers', entries, ...(witnesses && { witnesses }) }),
      logTimeMs(),
    );
    if (typeof index === 'number') this.#written = { index, term: node.term };
  }

  /** The entries of members whose announced address differs from the state. */
  #news(conf: ConfState): Record<string, ServerEntry> {
    const { addressBook } = this.#options;
    const news: Record<string, ServerEntry> = {};
    for (const [member, { host, logPort, clients }] of this.#announced) {
      const server = serverOf(member);
      const entry: ServerEntry = addressBook.entryOf(server) ?? { at: null };
      if (recordedIncarnation(conf, server, entry) !== member) continue;
      const at = { host, logPort, clients };
      if (entry.at !== null && isSameEndpoints(entry.at, at)) continue;
      const { to, voting, ...rest } = entry;
      const isElsewhere = to !== undefined && !isSameEndpoints(to, at);
      // After `kvraft install`, a server announces other ports than it has enlisted with, and the operator chooses whether it votes.
      const isAssigned =
        voting !== undefined && firstProtocolOf(at) === firstProtocolOf(entry.at ?? to ?? at);
      news[server] = { ...rest, at, ...(isAssigned && { voting }), ...(isElsewhere && { to }) };
    }
    return news;
  }
}

/**
 * The incarnation whose address is recorded: the voting one or, for a read replica or a spare, the oldest, until its
 * successor has caught up.
 */
function recordedIncarnation(
  conf: ConfState,
  server: number,
  { copy, voting }: ServerEntry,
): MemberId | undefined {
  const isOne = (member: MemberId): boolean => serverOf(member) === server;
  if (voting !== undefined) return conf.voters.findLast(isOne) ?? conf.learners.find(isOne);
  return copy === true ? conf.learners.find(isOne) : conf.voters.findLast(isOne);
}

const firstProtocolOf = ({ clients }: ServerEndpoints): string | undefined => clients[0]?.split(':')[0];
