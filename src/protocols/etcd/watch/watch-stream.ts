import type { Timer } from '../../../base/clock.ts';
import type { KeyRange } from '../../../kv/transactions/transaction.ts';
import type { WatchHub } from '../../../service/watch-hub.ts';
import type { Receiver, Stream } from '../calls.ts';
import { revisionOf, versionOf, type EtcdBackend } from '../etcd-backend.ts';
import { refusal } from '../etcd-error.ts';
import { rangeOf } from '../kv/key-ranges.ts';
import { firstOfTransaction } from '../../../service/revisions.ts';
import type { Draft, ValueOf } from '../wire/message.ts';
import type { WatchCreateRequest, WatchRequest, WatchResponse } from '../wire/messages/watch.ts';
import { KeyWatch, type KeyWatchHost } from './key-watch.ts';

type Response = Draft<ValueOf<typeof WatchResponse>>;

/** Stands for no watch, or for all of a stream. */
const NO_WATCH = -1;
/** How often watches that have nothing to tell say how far they are, where their client wants to know. */
const PROGRESS_MS = 5_000;
/** Of one stream, and what an answer takes at most where the client can put it together. */
const WATCHES_MAX = 100_000;
const FRAGMENT_EVENTS = 500;
const FRAGMENT_BYTES = 1024 * 1024;

/** All watches of one client's stream. */
export class WatchStream implements Receiver<ValueOf<typeof WatchRequest>>, KeyWatchHost {
  readonly #backend: EtcdBackend;
  readonly #hub: WatchHub;
  readonly #stream: Stream<ValueOf<typeof WatchResponse>>;
  readonly #watches = new Map<number, KeyWatch>();
  /** For want of room, they were not told of changes. */
  readonly #behind = new Set<KeyWatch>();
  #nextId = 0;
  #timer: Timer | null = null;
  /** The client wants to know how far all of them are. */
  #isAsked = false;

  constructor(backend: EtcdBackend, hub: WatchHub, stream: Stream<ValueOf<typeof WatchResponse>>) {
    this.#backend = backend;
    this.#hub = hub;
    this.#stream = stream;
  }

  // Of the client.

  received({
    create_request: create,
    cancel_request: cancel,
    progress_request: progress,
  }: ValueOf<typeof WatchRequest>): void {
    if (create !== undefined) this.#create(create);
    else if (cancel !== undefined) this.#cancel(cancel.watch_id);
    else if (progress !== undefined) {
      this.#isAsked = true;
      this.looked();
    }
  }

  ended(): void {
    // The client has no more watches to make, and wants to be told of changes until it leaves.
  }

  abandoned(): void {
    for (const watch of this.#watches.values()) this.#hub.remove(watch);
    this.#watches.clear();
    this.#behind.clear();
    this.#timer?.cancel();
    this.#timer = null;
  }

  onCapacity(): void {
    for (const watch of this.#behind) this.#hub.add(watch);
    this.#behind.clear();
  }

  // Of its watches.

  get hasCapacity(): boolean {
    return this.#stream.hasCapacity;
  }

  postponed(watch: KeyWatch): void {
    this.#behind.add(watch);
  }

  isRefused(range: KeyRange): boolean {
    return (
      this.#backend.service.check(this.#stream.principal, {
        type: 'range',
        action: 'watch',
        range,
        isStep: true,
      }) !== null
    );
  }

  refused(watch: KeyWatch): void {
    this.#end(watch, { cancel_reason: refusal('permissionDenied').message });
  }

  lost(watch: KeyWatch): void {
    this.#end(watch, { compact_revision: revisionOf(this.#backend.service.reads.oldestVersion) });
  }

  send(watch: KeyWatch, events: NonNullable<Response['events']>, version: number): void {
    const common = { header: this.#backend.header(revisionOf(version)), watch_id: watch.id };
    if (!watch.isFragmented) return this.#stream.send({ ...common, events });
    let part: NonNullable<Response['events']>[number][] = [];
    let bytes = 0;
    for (const event of events) {
      if (part.length >= FRAGMENT_EVENTS || bytes >= FRAGMENT_BYTES) {
        this.#stream.send({ ...common, events: part, fragment: true });
        part = [];
        bytes = 0;
      }
      part.push(event);
      bytes += (event.kv?.value?.length ?? 0) + (event.prev_kv?.value?.length ?? 0);
    }
    this.#stream.send({ ...common, events: part });
  }

  /** Tells how far all watches are, if that is wanted, as soon as each has told of all that it has to: what follows has a higher revision. */
  looked(): void {
    if (!this.#isAsked) return;
    for (const watch of this.#watches.values()) if (!this.#hub.isResting(watch)) return;
    this.#isAsked = false;
    this.#stream.send({ header: this.#backend.header(revisionOf(this.#seenThrough())), watch_id: NO_WATCH });
  }

  #create(request: ValueOf<typeof WatchCreateRequest>): void {
    const { reads } = this.#backend.service;
    const key = request.key.length === 0 ? Buffer.of(0) : request.key;
    const range = rangeOf({ key, range_end: request.range_end });
    const reason = this.#faultOf(request, range);
    if (reason !== null) {
      this.#answer({ watch_id: NO_WATCH, created: true, canceled: true, cancel_reason: reason });
      return;
    }
    let id = request.watch_id;
    if (id === 0) {
      while (this.#watches.has(this.#nextId)) this.#nextId++;
      id = this.#nextId++;
    }
    const { version } = reads;
    const wanted = Math.max(1, versionOf(request.start_revision));
    const next =
      request.start_revision === 0
        ? version + 1
        : wanted > version
          ? wanted
          : firstOfTransaction(reads, wanted);
    const watch = new KeyWatch(
      id,
      range,
      next,
      request,
      { reads, hub: this.#hub, names: this.#backend.service.store },
      this,
    );
    this.#watches.set(id, watch);
    this.#answer({ watch_id: id, created: true });
    if (next <= version && next < reads.oldestVersion) return this.lost(watch);
    this.#hub.add(watch);
    if (watch.wantsProgress) this.#tellProgressLater();
  }

  /** Why there can be no such watch; null: there can. */
  #faultOf(request: ValueOf<typeof WatchCreateRequest>, range: KeyRange): string | null {
    if (request.start_revision < 0) return refusal('compacted').message;
    if (range.end !== null && range.end <= range.start) return 'mvcc: watcher range is empty';
    if (this.#watches.has(request.watch_id) && request.watch_id !== 0)
      return 'mvcc: duplicate watch ID provided on the WatchStream';
    if (this.#watches.size >= WATCHES_MAX) return refusal('tooManyRequests').message;
    return this.isRefused(range) ? refusal('permissionDenied').message : null;
  }

  #cancel(id: number): void {
    const watch = this.#watches.get(id);
    if (watch !== undefined) this.#end(watch, {});
  }

  #end(watch: KeyWatch, response: Response): void {
    this.#hub.remove(watch);
    this.#behind.delete(watch);
    this.#watches.delete(watch.id);
    this.#answer({ watch_id: watch.id, canceled: true, ...response });
  }

  #answer(response: Response): void {
    this.#stream.send({ header: this.#backend.header(), ...response });
  }

  #seenThrough(): number {
    return this.#watches.size === 0 ? this.#backend.service.reads.version : this.#hub.toldThrough;
  }

  #tellProgressLater(): void {
    this.#timer ??= this.#backend.clock.setTimer(PROGRESS_MS, () => {
      this.#timer = null;
      const header = this.#backend.header(revisionOf(this.#seenThrough()));
      for (const watch of this.#watches.values()) {
        if (!watch.wantsProgress) continue;
        this.#tellProgressLater();
        if (!watch.hasSent && this.#hub.isResting(watch)) this.#stream.send({ header, watch_id: watch.id });
        watch.hasSent = false;
      }
    });
  }
}
