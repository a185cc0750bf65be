/** What the primary of a view does. */
import type { MemberId } from '../raft/types.ts';
import { accepted, heard, refused } from '../raft/replication.ts';
import { Progress } from '../raft/tracker/progress.ts';
import { Reading } from './reading.ts';
import type { ServerState } from './server-state.ts';
import { sameIncarnation, type CommitOk, type Incarnation, type PrepareOk } from './types.ts';

/** Operations that a backup may be behind for the primary to wait for it. */
const BEHIND_MAX = 1_000;

/** A burst of writes makes one round longer than the one before it. After this many, it will not get shorter by itself. */
const LONGER_MAX = 2;

interface Round {
  readonly lastIndex: number;
  /** In ticks of this view. */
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
 * How much the backup counts. `alone`: not yet, the primary commits by itself. `closing`: it is nearly there, and
 * nothing more is committed without it, so that it catches up. `in-sync`: it holds everything that was ever
 * committed, and from here to the end of the view nothing is committed and no read confirmed that it did not accept.
 */
export type Sync = 'alone' | 'closing' | 'in-sync';

/** One view in which this server is the primary. */
export class Primacy {
  readonly server: ServerState;
  readonly #reading: Reading;
  /** Whose answers the progress of each server speaks of. */
  readonly #lives = new Map<MemberId, Incarnation>();
  sync: Sync = 'alone';
  #ticks = 0;
  /** When the backup was heard last, in ticks of this view. */
  #heardAt = 0;
  /**
   * The backup catches up in rounds (thesis §4.2.1): each is over when it holds what was there when the round began. How long
   * one takes tells how long writes would wait for the rest; `longer` counts those in succession that took no less than the one
   * before.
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
    // Cuts off, wherever it arrives, what earlier views left behind that this server does not know.
    server.appendOwn('normal', new Uint8Array(0), log.lastStampMs);
    this.#round = firstRound(log.lastIndex, 0);
    this.maybeCommit();
    this.#beat();
  }

  /** Whether its backup has not been heard for too long. */
  get isBackupUnreachable(): boolean {
    const { view, config } = this.server;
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
      peer.recentActive = peer.recentActive && this.#ticks % (config.heartbeatTicks * 16) !== 0;
    }
    this.#beat();
  }

  /** Commits what is durable here and, if the backup counts, there. */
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

  /** What is known of the server that answers; undefined if the answer is to be passed over. */
  #hear(message: PrepareOk | CommitOk): Progress | undefined {
    const { others, log, config } = this.server;
    const { from, folder, boot } = message;
    let peer = others.get(from);
    if (peer === undefined) return undefined;
    const life: Incarnation = { server: from, folder, boot };
    if (this.#isBackup(message)) {
      this.#heardAt = this.#ticks;
    } else if (this.server.view.backup?.server === from) {
      // Another life of the backup's server: what it holds does not count in this view, and the next one is near.
      return undefined;
    }
    const known = this.#lives.get(from) ?? life;
    this.#lives.set(from, life);
    if (!sameIncarnation(known, life)) {
      // Perhaps another folder with other data: nothing is known of it, so it is asked about the last operation.
      peer = new Progress(from, log.lastIndex, config);
      others.set(from, peer);
    }
    peer.recentActive = true;
    return peer;
  }

  /** The answer comes from the life that the view names. */
  #isBackup({ from, folder, boot }: PrepareOk | CommitOk): boolean {
    return sameIncarnation({ server: from, folder, boot }, this.server.view.backup);
  }

  /** The backup holds more than before. */
  #progress(backup: Progress): void {
    const { log, view, commitIndex } = this.server;
    if (this.sync === 'alone' && backup.state === 'replicate' && this.#isNear(backup)) this.sync = 'closing';
    // It holds everything that was ever committed, the view's first operation included: so its log is a part of this one.
    const isWhole = backup.matchIndex >= commitIndex && log.termAt(backup.matchIndex) === view.number;
    if (this.sync === 'closing' && isWhole) this.sync = 'in-sync';
    this.maybeCommit();
  }

  /** Whether writes are to wait for the backup: it has the rest in a moment, or would never have it otherwise. */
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

  /** Every server is told that the primary is there; the backup confirms the newest round of reads by its answer. */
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

  /** Has the backup, if it is in sync, confirm the reads that wait. */
  startRound(): void {
    const backup = this.sync === 'in-sync' ? this.server.view.backup : null;
    if (!this.#reading.startRound(backup !== null) || backup === null) return;
    const peer = this.server.peer(backup.server);
    if (peer !== undefined) this.#sendBeat(peer);
  }

  /** What this server reads itself and waits for confirmation goes to the next view, if it leads that, too. */
  takeOver(former: Primacy): void {
    for (const read of former.#reading.pending()) this.#reading.add(read);
  }
}
