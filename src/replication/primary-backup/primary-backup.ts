import { NO_CONF } from '../raft/config.ts';
import { CoreNode, type FollowerProgress } from '../raft/core-node.ts';
import { checkAcknowledged, receiveAppend, receiveSnapshot } from '../raft/replication.ts';
import { NO_MEMBER, type ConfState, type MemberId } from '../raft/types.ts';
import { Primacy, type Sync } from './primary.ts';
import { ServerState, type ServerConfig } from './server-state.ts';
import {
  isSuccessor,
  sameIncarnation,
  type Commit,
  type Ping,
  type ViewRole,
  type ServerInput,
  type ServerMessage,
  type View,
} from './types.ts';

/**
 * The core of one primary/backup server. The caller feeds it ticks, messages, views and proposals, and
 * carries out each `Ready`. It is synchronous and does no I/O.
 */
export class PrimaryBackup extends CoreNode<ServerMessage> {
  readonly #server: ServerState;
  #primacy: Primacy | null = null;
  /** Ticks since this server last heard from the primary. Unused on the primary itself. */
  #silentTicks = 0;

  constructor(config: ServerConfig) {
    const server = new ServerState(config);
    super(server);
    this.#server = server;
  }

  /** The current view. The disk may hold a later view number whose members this server has not learned yet. */
  get view(): View {
    return this.#server.view;
  }

  get viewRole(): ViewRole {
    return this.#server.viewRole;
  }

  /**
   * Whether `leaderId` was heard from recently. On the primary, this is false if the in-sync backup is
   * unreachable, because the primary cannot serve without it.
   */
  get hearsLeader(): boolean {
    const { leads, leaderId, config } = this.#server;
    if (leads) return !(this.sync === 'in-sync' && this.#primacy?.isBackupUnreachable === true);
    return leaderId !== NO_MEMBER && this.#silentTicks < config.unreachableTicks;
  }

  /** The sync state of the backup, or null if this server is not the primary. */
  get sync(): Sync | null {
    return this.#primacy?.sync ?? null;
  }

  /** The log holds no membership, because views define the members. */
  confStateAt(_index: number): ConfState {
    return NO_CONF;
  }

  progress(): readonly FollowerProgress[] {
    if (this.#primacy === null) return [];
    return Array.from(this.#server.peers, ({ member, state, matchIndex, isActive }) => ({
      member,
      state,
      matchIndex,
      recentActive: isActive,
    }));
  }

  /** The contents of the next ping. The caller adds `leaving` and `answer`. */
  ping(): Omit<Ping, 'type' | 'leaving' | 'answer'> {
    const { config, durableVote, view, log, persistedIndex } = this.#server;
    const { folder, boot } = config.incarnation;
    const durableView = durableVote.term;
    const acknowledged = view.number > 0 && durableView === view.number ? view.number : 0;
    return {
      folder,
      boot,
      acknowledged,
      inSync: this.#primacy?.sync === 'in-sync',
      unreachable: this.#primacy?.isBackupUnreachable ?? false,
      durableView,
      lastView: log.termAt(persistedIndex) ?? 0,
      lastIndex: persistedIndex,
    };
  }

  /**
   * Messages that show that this server is alive. They change nothing here and confirm no read, so they can be sent at any
   * time. The primary's carry the commit index, so that the others apply a long entry at the same time.
   */
  applyHeartbeats(): ServerMessage[] {
    const { id: from, term: view, leads, leaderId, others, config, commitIndex: committed } = this.#server;
    const common = { from, view, round: 0 };
    if (leads) return [...others.keys()].map((to) => ({ ...common, type: 'Commit', to, committed }));
    const { folder, boot } = config.incarnation;
    return this.viewRole === 'backup' && leaderId !== NO_MEMBER
      ? [{ ...common, type: 'CommitOk', to: leaderId, folder, boot }]
      : [];
  }

  // Inputs.

  tick(): void {
    this.#silentTicks++;
    if (this.#server.leads) this.#primacy?.tick();
  }

  /** See `Primacy.isBackupStarved`. */
  reportBackupStarved(isStarved: boolean): void {
    if (this.#primacy !== null) this.#primacy.isBackupStarved = isStarved;
  }

  /**
   * Adopts a view from the view service. Views that are not newer than the known one are ignored. `wasProbed` is false until
   * this process has answered a liveness probe, without which it cannot have been made the primary.
   */
  onView(view: View, wasProbed = true): void {
    const server = this.#server;
    if (view.number < server.term || view.number <= server.view.number) return;
    const own = server.config.incarnation;
    const repeatsStart = !wasProbed && sameIncarnation(view.primary, own);
    if (
      repeatsStart ||
      [view.primary, view.backup].some((named) => named !== null && isSuccessor(named, own))
    ) {
      const reason = `view ${view.number} names a later start of this server, so its data directory is an older copy`;
      server.logFault ??= { kind: 'stale', reason };
      return;
    }
    const former = server.viewRole === 'primary' ? this.#primacy : null;
    server.view = view;
    server.term = view.number;
    // The view service has just heard from the primary, so reset the silence counter.
    this.#silentTicks = 0;
    this.#primacy = null;
    server.others.clear();
    server.uncommittedBytes = 0;
    server.snapshotsWanted = [];
    server.messagesAfterAppend = [];
    if (server.viewRole !== 'primary') return;
    this.#primacy = new Primacy(server);
    if (former !== null) this.#primacy.takeOver(former);
  }

  step(message: ServerInput): void {
    const server = this.#server;
    if (message.type === 'InstallSnapshot') {
      const { term, from } = message;
      if (term === server.view.number && from === server.leaderId && server.viewRole !== 'primary')
        receiveSnapshot(server, message);
      return;
    }
    if (message.view < server.term) return this.#depose(message);
    if (message.type === 'Deposed') {
      server.heardView = Math.max(server.heardView, message.view);
      return;
    }
    // Ignore a later view until the view service has announced its members.
    if (message.view !== server.view.number) return;
    switch (message.type) {
      case 'Prepare': {
        const { from, prevIndex, prevView, entries, committed } = message;
        if (this.#obeys(message)) receiveAppend(server, from, prevIndex, prevView, entries, committed);
        break;
      }
      case 'Commit':
        if (this.#obeys(message)) this.#onCommit(message);
        break;
      case 'PrepareOk':
        if (server.leads) this.#primacy?.onPrepareOk(message);
        break;
      case 'CommitOk':
        if (server.leads) this.#primacy?.onCommitOk(message);
        break;
      case 'AskRead':
        break; // The replica calls `readIndex` instead, because it knows what the read must include.
      case 'ReadConfirmed':
        server.readStates.push({ context: message.context, index: message.index, stampMs: message.stampMs });
        break;
    }
  }

  /** Whether the message comes from the current primary. If so, also resets the silence counter. */
  #obeys({ from }: ServerMessage): boolean {
    if (this.#server.viewRole === 'primary' || this.#server.view.primary?.server !== from) return false;
    this.#silentTicks = 0;
    return true;
  }

  /** Notifies a primary of an older view that a later view exists. */
  #depose({ from, type }: ServerMessage): void {
    const { id, term, messages } = this.#server;
    if (type === 'Prepare' || type === 'Commit')
      messages.push({ type: 'Deposed', from: id, to: from, view: term });
  }

  #onCommit({ from, committed, round }: Commit): void {
    const server = this.#server;
    const { id, log, term, config } = server;
    const { folder, boot } = config.incarnation;
    const { backup } = server.view;
    // The primary caps `committed` at what the backup has acknowledged, except in `applyHeartbeats`, whose round is 0.
    const isAcknowledged = round > 0 && backup?.server === id && backup.folder === folder;
    if (isAcknowledged && !checkAcknowledged(server, committed)) return;
    // Commit only if this log is known to match the primary's, that is, if its last operation is from the current view.
    if (log.lastTerm === term) server.commitTo(Math.min(committed, log.lastIndex));
    server.messages.push({ type: 'CommitOk', from: id, to: from, view: term, folder, boot, round });
  }

  propose(data: Uint8Array, stampMs: number): number | 'not-leader' | 'overloaded' {
    return this.#server.leads ? this.#server.propose(data, stampMs) : 'not-leader';
  }

  readIndex(context: number, asker: { from: MemberId; minIndex: number; stampMs: number }): boolean {
    const { id, leaderId, leads, term, messages } = this.#server;
    if (leads && this.#primacy !== null) {
      this.#primacy.read(context, asker);
      return true;
    }
    if (leaderId === NO_MEMBER || asker.from !== id) return false;
    messages.push({ type: 'AskRead', from: id, to: leaderId, view: term, context });
    return true;
  }

  forgetLeader(): void {
    this.#silentTicks = Infinity;
  }

  // Outputs.

  override hasReady(): boolean {
    return super.hasReady() || (this.#server.leads && this.#primacy?.isRoundDue === true);
  }

  override ready(): ReturnType<CoreNode<ServerMessage>['ready']> {
    if (this.#server.leads && this.#primacy?.isRoundDue === true) this.#primacy.startRound();
    return super.ready();
  }

  override persisted(seq: number): void {
    super.persisted(seq);
    if (this.#server.leads) this.#primacy?.maybeCommit();
  }
}
