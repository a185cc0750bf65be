/**
 * Watches etcd and passes its changes to a copy. A watch is silent both when nothing changes and when its server is
 * frozen or cut off. So the follower also reads etcd's current revision, which needs a quorum, and checks that the watch
 * reaches it.
 */
import { KvraftError } from '../../common/errors.ts';
import type { ValueOf } from '../../server/protocols/etcd/wire/message.ts';
import type { WatchRequest, WatchResponse } from '../../server/protocols/etcd/wire/messages/watch.ts';
import { EtcdRefusal, type EtcdCall, type EtcdClient } from './etcd-client.ts';
import { rangeOfPrefix, type EtcdRange, type Kv } from './etcd-keys.ts';
import type { Note } from './import-notes.ts';
import { replacedEtcd, requireHistory } from './landmarks.ts';

type Response = ValueOf<typeof WatchResponse>;

/** The key after a change. For a delete, only `key` and `mod_revision` are set. */
export interface Change extends Kv {
  readonly isDelete: boolean;
  /** Undefined if the key did not exist. */
  readonly previous: Uint8Array | undefined;
}

export interface FollowedCopy {
  /** The revision up to which all changes have been copied. */
  revision: number;
  readonly note: Note;
  replay(changes: readonly Change[]): Promise<void>;
  /** Repairs the copy. It must succeed before the copy counts as in sync. */
  restoreExpired(): Promise<void>;
}

const CHECK_MS = 500;
const PROGRESS_MS = 100;

export class Follower {
  /** All changes that etcd had accepted by this time have been copied. Both times are from `performance.now`. */
  confirmedMs = performance.now();
  lastChangeMs: number | null = null;
  readonly #source: EtcdClient;
  readonly #range: EtcdRange;
  readonly #copy: FollowedCopy;
  /** Whether a watch can resume from a progress notification. Before 3.5.8, one could overtake events. */
  readonly #trustsProgress: boolean;
  #call: EtcdCall<ValueOf<typeof WatchRequest>, Response> | null = null;
  /** The revision that the watch has reached. */
  #reached: number;
  /** Since when the follower has been waiting for the watch, or null while it replays changes. */
  #waitingSinceMs: number | null = null;
  /** False while the server that answers may be a recreated etcd. */
  #isWatching = false;

  /** `version` is etcd's. `prefix` is a latin1 string. */
  constructor(source: EtcdClient, version: string, prefix: string, copy: FollowedCopy) {
    this.#source = source;
    this.#range = rangeOfPrefix(prefix);
    this.#copy = copy;
    this.#trustsProgress = version.localeCompare('3.5.8', 'en', { numeric: true }) >= 0;
    this.#reached = copy.revision;
  }

  /** Resolves once all changes before the signal have been copied. The watch continues until the client is closed. */
  runUntil(signal: AbortSignal): Promise<void> {
    return Promise.race([this.#watch(), this.#check(signal)]);
  }

  async #check(signal: AbortSignal): Promise<void> {
    const source = this.#source;
    for (let isLast = false; !isLast;) {
      isLast = signal.aborted;
      const askedMs = performance.now();
      const revision = await this.#currentRevision();
      const answeredMs = performance.now();
      while (this.#reached < revision || !this.#isWatching) {
        if (this.#waitingSinceMs !== null) {
          const silentMs = performance.now() - Math.max(this.#waitingSinceMs, answeredMs);
          if (silentMs < source.connection.timeoutMs) this.#call?.send({ progress_request: {} });
          else await source.failOver(source.choice, 'the watch is not making progress');
        }
        await source.pause(PROGRESS_MS);
      }
      await this.#copy.restoreExpired();
      this.confirmedMs = askedMs;
      if (!signal.aborted) await source.pause(CHECK_MS);
    }
  }

  async #currentRevision(): Promise<number> {
    const [request, copied] = [{ key: this.#range.key, count_only: true }, this.#copy.revision];
    const revision = (await this.#source.ask('etcdserverpb.KV', 'Range', request)).header?.revision ?? 0;
    if (revision < copied) throw replacedEtcd();
    return revision;
  }

  async #watch(): Promise<never> {
    const source = this.#source;
    for (;;) {
      // This finds a working server and renews an expired token. It throws if no server responds.
      await this.#currentRevision();
      await requireHistory(source, this.#copy.note);
      this.#isWatching = true;
      const { choice } = source;
      let reason = 'the server ended the watch';
      try {
        this.#call = await source.open('etcdserverpb.Watch', 'Watch', Infinity);
        this.#call.send({
          create_request: { ...this.#range, start_revision: this.#copy.revision + 1, prev_kv: true },
        });
        this.#waitingSinceMs = performance.now();
        for await (const response of this.#call.responses()) {
          this.#waitingSinceMs = null;
          await this.#receive(response);
          this.#waitingSinceMs = performance.now();
        }
      } catch (error) {
        if (!(error instanceof EtcdRefusal)) throw error;
        if (!error.isTransient && !error.needsLogin)
          throw new KvraftError('ABORTED', `etcd ended the watch: ${error.message}`);
        reason = error.message;
      }
      this.#waitingSinceMs = null;
      this.#isWatching = false;
      await source.failOver(choice, reason);
    }
  }

  async #receive({
    header,
    events,
    created,
    canceled,
    compact_revision,
    cancel_reason,
  }: Response): Promise<void> {
    if (compact_revision > 0)
      throw new KvraftError(
        'ABORTED',
        'etcd has compacted changes that were not yet copied: run the import again with --existing replace',
      );
    if (canceled) throw new KvraftError('ABORTED', `etcd cancelled the watch: ${cancel_reason}`);
    const changes = events.map(({ type, kv, prev_kv }) => ({
      ...(kv as Kv),
      isDelete: type === 'DELETE',
      previous: prev_kv?.value,
    }));
    for (const [revision, group] of byRevision(changes)) {
      await this.#copy.replay(group);
      this.#reached = Math.max(this.#reached, revision);
      this.lastChangeMs = performance.now();
    }
    if (created || events.length > 0) return;
    this.#reached = Math.max(this.#reached, header?.revision ?? 0);
    // Otherwise, a watch on a quiet prefix could not resume after a compaction.
    if (this.#trustsProgress) this.#copy.revision = this.#reached;
  }
}

/** Groups changes by revision, that is, by transaction. */
function byRevision(changes: readonly Change[]): Map<number, Change[]> {
  const groups = new Map<number, Change[]>();
  for (const change of changes) {
    const group = groups.get(change.mod_revision) ?? [];
    group.push(change);
    groups.set(change.mod_revision, group);
  }
  return groups;
}
