/** The logic of a view's primary. */
import type { MemberId } from '../raft/types.ts';
import { accepted, heard, refused } from '../raft/replication.ts';
import { Progress } from '../raft/tracker/progress.ts';
import { Reading } from './reading.ts';
import type { ServerState } from './server-state.ts';
import { sameIncarnation, type CommitOk, type Incarnation, type PrepareOk } from './types.ts';

/** The primary starts waiting for a backup only if it lags by at most this many operations. */
const BEHIND_MAX = 1_000;

/**
 * The number of consecutive catch-up rounds, each longer than the last, after which the backup is not catching up. A
 * burst of writes can cause one such round.
 */
const LONGER_MAX = 2;

interface Round {
  readonly lastIndex: number;
  /** The start of the round, in ticks since the view began. */
  readonly begin: number;
  readonly ticksBefore: number;
  readonly longer: number;
}

const firstRound = (lastIndex: number, begin: number): Round => ({
  lastIndex,
  begin,
  ticksBefore: Infinity,
  longer: 0,
});

/**
 * The state of the backup. `alone`: it is still catching up, and the primary commits without it. `closing`:
 * it has nearly caught up, and commits wait for it so that it can finish. `in-sync`: it has every committed
 * operation, and for the rest of the view every commit and every read needs its confirmation.
 */
export type Sync = 'alone' | 'closing' | 'in-sync';

/** The primary's state for one view. */
export class Primacy {
  readonly server: ServerState;
  readonly #reading: Reading;
  /** The incarnation that each server's progress refers to. */
  readonly #incarnations = new Map<MemberId, Incarnation>();
  sync: Sync = 'alone';
  /** True while the backup responds, but receives no entries. */
  isBackupStarved = false;
  #ticks = 0;
  /** When the backup was last heard from, in ticks since the view began. */
  #heardAt = 0;
  /**
   * The backup catches up in rounds (thesis §4.2.1). A round ends when the backup has everything that existed
   * at its start, and its duration estimates how long writes would wait for the rest. `longer` counts
   * consecutive rounds that were no shorter than the previous one.
   */
  #round: Round;

  constructor(server: ServerState) {
    this.server = server;
    this.#reading = new Reading(server);
    const { id, log, config, others } = server;
    others.clear();
    for (const other of config.servers) {
      if (other !== id) others.set(other, new Progress(other, log.lastIndex + 1, config));
    }
    // This empty operation makes each receiver truncate leftovers from earlier views that this server does not have.
    server.appendOwn('normal', new Uint8Array(0), log.lastStampMs);
    this.#round = firstRound(log.lastIndex, 0);
    this.maybeCommit();
    this.#beat();
  }

  /** Whether the backup has been silent for too long, or misses entries that reach a spare, which clears this server of the fault. */
  get isBackupUnreachable(): boolean {
    const { view, config, others, commitIndex } = this.server;
    if (this.isBackupStarved && [...others.values()].some(({ matchIndex }) => matchIndex > commitIndex))
      return true;
    return view.backup !== null && this.#ticks - this.#heardAt > config.unreachableTicks;
  }

  tick(): void {
    this.#ticks++;
    const { others, config } = this.server;
    if (this.sync === 'closing' && this.isBackupUnreachable) {
      this.sync = 'alone';
      this.#round = firstRound(this.server.log.lastIndex, this.#ticks);
    }
    if (this.#ticks % config.heartbeatTicks !== 0) return;
    for (const peer of others.values()) {
      peer.beat();
      if (this.#ticks % (config.heartbeatTicks * 8) === 0) peer.forgetContact();
    }
    this.#beat();
  }

  /** Commits the operations that are durable locally and, unless the state is `alone`, on the backup. */
  maybeCommit(): void {
    const { server } = this;
    const { backup } = server.view;
    const matched = backup === null ? 0 : (server.peer(backup.server)?.matchIndex ?? 0);
    server.commitTo(this.sync === 'alone' ? server.persistedIndex : Math.min(server.persistedIndex, matched));
  }

  onPrepareOk(message: PrepareOk): void {
    const peer = this.#hear(message);
    if (peer === undefined) return;
    const { index, hintIndex, hintView } = message;
    if (!message.accepted) refused(this.server, peer, index, hintIndex, hintView);
    else if (accepted(this.server, peer, index) && this.#isBackup(message)) this.#progress(peer);
  }

  onCommitOk(message: CommitOk): void {
    const peer = this.#hear(message);
    if (peer === undefined) return;
    heard(this.server, peer);
    if (this.#isBackup(message)) this.#reading.confirmed(message.round);
  }

  /** Returns the sender's progress, or undefined if the response must be ignored. */
  #hear(message: PrepareOk | CommitOk): Progress | undefined {
    const { others, log, config } = this.server;
    const { from, folder, boot } = message;
    let peer = others.get(from);
    if (peer === undefined) return undefined;
    const incarnation: Incarnation = { server: from, folder, boot };
    if (this.#isBackup(message)) {
      this.#heardAt = this.#ticks;
    } else if (this.server.view.backup?.server === from) {
      // A different incarnation of the backup does not count in this view. A new view will follow shortly.
      return undefined;
    }
    const known = this.#incarnations.get(from) ?? incarnation;
    this.#incarnations.set(from, incarnation);
    if (!sameIncarnation(known, incarnation)) {
      // The new incarnation may have different data, so reset its progress and probe from the last operation.
      peer = new Progress(from, log.lastIndex, config);
      others.set(from, peer);
    }
    peer.recentActive = true;
    return peer;
  }

  /** Whether the response comes from the backup incarnation that the view names. */
  #isBackup({ from, folder, boot }: PrepareOk | CommitOk): boolean {
    return sameIncarnation({ server: from, folder, boot }, this.server.view.backup);
  }

  /** Updates the sync state after the backup's match index has advanced. */
  #progress(backup: Progress): void {
    const { log, view, commitIndex } = this.server;
    if (this.sync === 'alone' && backup.state === 'replicate' && this.#isNear(backup)) this.sync = 'closing';
    // The backup has all committed operations, including the first of this view, so its log is a prefix of ours.
    const isWhole = backup.matchIndex >= commitIndex && log.termAt(backup.matchIndex) === view.number;
    if (this.sync === 'closing' && isWhole) this.sync = 'in-sync';
    this.maybeCommit();
  }

  /** Whether writes should wait for the backup, because it is about to catch up or otherwise never would. */
  #isNear({ matchIndex }: Progress): boolean {
    const { log, config } = this.server;
    const { lastIndex, begin, ticksBefore } = this.#round;
    if (matchIndex === log.lastIndex) return true;
    if (matchIndex < lastIndex) return false;
    const ticks = this.#ticks - begin;
    const longer = ticks < ticksBefore ? 0 : this.#round.longer + 1;
    this.#round = { lastIndex: log.lastIndex, begin: this.#ticks, ticksBefore: ticks, longer };
    if (log.lastIndex - matchIndex > BEHIND_MAX) return false;
    return ticks <= config.unreachableTicks || longer >= LONGER_MAX;
  }

  /** Sends a heartbeat to every server. The backup's reply also confirms the latest round of reads. */
  #beat(): void {
    for (const peer of this.server.others.values()) this.#sendBeat(peer);
  }

  #sendBeat({ member, matchIndex }: Progress): void {
    const { id, view, messages, commitIndex } = this.server;
    messages.push({
      type: 'Commit',
      from: id,
      to: member,
      view: view.number,
      committed: Math.min(commitIndex, matchIndex),
      round: this.#reading.round,
    });
  }

  // Reads.

  read(context: number, asker: { from: MemberId; minIndex: number; stampMs: number }): void {
    this.#reading.add({ context, ...asker, index: Math.max(this.server.commitIndex, asker.minIndex) });
  }

  get isRoundDue(): boolean {
    return this.#reading.isRoundDue;
  }

  /** Starts a round to confirm the pending reads. It involves the backup only if that is in sync. */
  startRound(): void {
    const backup = this.sync === 'in-sync' ? this.server.view.backup : null;
    if (!this.#reading.startRound(backup !== null) || backup === null) return;
    const peer = this.server.peer(backup.server);
    if (peer !== undefined) this.#sendBeat(peer);
  }

  /** Carries unconfirmed reads over from the previous view, in which this server was also the primary. */
  takeOver(former: Primacy): void {
    for (const read of former.#reading.pending()) this.#reading.add(read);
  }
}
