import { bytesOf } from '../../../../base/byte-strings.ts';
import type { Timer } from '../../../../base/clock.ts';
import { ProtectedModeError, KvraftError } from '../../../../common/errors.ts';
import type { ChangeEvent } from '../../../../state/format/change-event.ts';
import type { KeyRange } from '../../../../api/transaction.ts';
import { scopeOf } from '../../../service/kv-service.ts';
import { TransactionReader, type TransactionPage } from '../../../service/watch/transaction-reader.ts';
import type { Watch } from '../../../service/watch/watch.ts';
import type { Receiver, Stream } from '../calls.ts';
import { revisionOf, versionOf, type EtcdBackend } from '../etcd-backend.ts';
import { etcdErrorOf, refusal } from '../etcd-error.ts';
import { visibleChanges } from '../kv/hidden-keys.ts';
import { rangeOf } from '../kv/key-ranges.ts';
import { foundKeyOf, keyValueOf } from '../kv/key-values.ts';
import { MESSAGE_MARGIN_BYTES } from '../wire/grpc-messages.ts';
import type { Draft, ValueOf } from '../wire/message.ts';
import type { WatchCreateRequest, WatchRequest, WatchResponse } from '../wire/messages/watch.ts';

type CreateRequest = ValueOf<typeof WatchCreateRequest>;
type Response = Draft<ValueOf<typeof WatchResponse>>;
type Event = NonNullable<Response['events']>[number];

/** The watch id of a response about no watch, or about all watches of the stream. */
const NO_WATCH = -1n;
const BATCH_CHANGES_MAX = 1_000;
/** Upper bounds on the encoded size of a response without its events, and of a key without its name and value. */
const RESPONSE_OVERHEAD_BYTES = 64;
const KEY_OVERHEAD_BYTES = 64;
/** A revision that needs more memory than this is sent in fragments even if the client has not asked for them. */
const UNFRAGMENTED_BYTES_MAX = 32 * 1024 * 1024;
/** The limit on the responses that wait for the last fragment of a revision. */
const QUEUED_MAX = 65_536;

/** One stream of etcd's Watch service, which multiplexes watches. */
export class WatchStream implements Receiver<ValueOf<typeof WatchRequest>> {
  readonly #backend: EtcdBackend;
  readonly #stream: Stream<ValueOf<typeof WatchResponse>>;
  readonly #watches = new Map<bigint, Watch<TransactionPage>>();
  readonly #readers = new Map<bigint, TransactionReader>();
  readonly #blocked = new Set<Watch<TransactionPage>>();
  /** The ids of the watches with `progress_notify`, and whether each has sent a response in the current interval. */
  readonly #hasSent = new Map<bigint, boolean>();
  /** The watch that is in the middle of a fragmented revision. etcd's Go client loses events if another response interrupts it. */
  #fragmenting: bigint | null = null;
  readonly #queued: Response[] = [];
  #nextId = 0n;
  #timer: Timer | null = null;
  #isProgressRequested = false;
  #isProgressScheduled = false;

  constructor(backend: EtcdBackend, stream: Stream<ValueOf<typeof WatchResponse>>) {
    this.#backend = backend;
    this.#stream = stream;
  }

  received(request: ValueOf<typeof WatchRequest>): void {
    const { create_request: create, cancel_request: cancel, progress_request: progress } = request;
    if (create !== undefined) this.#create(create);
    else if (cancel !== undefined) {
      if (this.#watches.has(cancel.watch_id)) this.#cancel(cancel.watch_id, {});
    } else if (progress !== undefined) {
      this.#isProgressRequested = true;
      this.#answerProgress();
    }
  }

  ended(): void {
    // The watches continue after the client has closed its side.
  }

  abandoned(): void {
    this.#fragmenting = null;
    for (const id of this.#watches.keys()) this.#close(id);
    this.#isProgressRequested = false;
    this.#timer?.cancel();
  }

  onCapacity(): void {
    for (const watch of this.#blocked) watch.resume();
    this.#blocked.clear();
  }

  #create(request: CreateRequest): void {
    const key = request.key.length === 0 ? Buffer.of(0) : request.key;
    const range = rangeOf({ key, range_end: request.range_end });
    let id = request.watch_id;
    if (id === 0n) for (id = this.#nextId; this.#watches.has(id);) id++;
    const watch = this.#invalid(request, range) ?? this.#open(id, range, request);
    if (typeof watch === 'string' || (watch instanceof KvraftError && watch.code !== 'COMPACTED')) {
      const reason = typeof watch === 'string' ? watch : this.#refusalOf(watch);
      return this.#answer({ watch_id: NO_WATCH, created: true, canceled: true, cancel_reason: reason });
    }
    if (request.watch_id === 0n) this.#nextId = id + 1n;
    if (!(watch instanceof KvraftError)) this.#watches.set(id, watch);
    if (request.progress_notify) this.#hasSent.set(id, false);
    this.#answer({ watch_id: id, created: true });
    if (watch instanceof KvraftError) this.#failed(id, range, watch);
    this.#notifyProgressLater();
  }

  #invalid(request: CreateRequest, range: KeyRange): string | null {
    if (request.start_revision < 0) return refusal('compacted').message;
    if (range.end !== null && range.end <= range.start) return 'mvcc: watcher range is empty';
    const isDuplicate = request.watch_id !== 0n && this.#watches.has(request.watch_id);
    return isDuplicate ? 'mvcc: duplicate watch ID provided on the WatchStream' : null;
  }

  #open(id: bigint, range: KeyRange, request: CreateRequest): Watch<TransactionPage> | KvraftError {
    const {
      start_revision: revision,
      filters,
      progress_notify: wantsProgress,
      prev_kv: withPrevKv,
      fragment,
    } = request;
    const from = revision === 0 ? 0 : Math.max(1, versionOf(revision));
    const { service } = this.#backend;
    const bytesMax = service.store.settings.etcdWatchBatchBytes;
    const reader = new TransactionReader({
      changesMax: BATCH_CHANGES_MAX,
      bytesMax,
      wantsPuts: !filters.includes('NOPUT'),
      wantsDeletes: !filters.includes('NODELETE'),
      wantsPrevious: withPrevKv,
      heldBytesMax: fragment ? bytesMax : UNFRAGMENTED_BYTES_MAX,
    });
    const semantics = { needsFullAccess: true, withPrevious: true, byTransaction: true };
    const watch = service.watch.open<TransactionPage>(
      { principal: this.#stream.principal, ranges: [range], from, wantsProgress, ...semantics },
      {
        read: (cursor) => visibleChanges(reader.read(cursor), range),
        hasCapacity: () => this.#stream.hasCapacity && (this.#fragmenting ?? id) === id,
        blocked: () => this.#blocked.add(this.#watches.get(id) as Watch<TransactionPage>),
        deliver: ({ changes, version, isOpen = false }) => {
          if (wantsProgress) this.#hasSent.set(id, true);
          const events = changes.map((change) => this.#eventOf(change, withPrevKv));
          this.#send(id, events, version, fragment, isOpen);
          if (isOpen) this.#fragmenting = id;
          else this.#endFragments();
          this.#watches.get(id)?.resume();
        },
        fail: (error) => this.#failed(id, range, error),
        waiting: () => this.#answerProgressSoon(),
      },
    );
    if (watch instanceof KvraftError) return watch;
    // The first revision has no changes, so the service cannot be asked for it.
    if (revision === 1 && service.store.revisions.firstChangeAt(0, scopeOf([range])) === 'compacted') {
      watch.close();
      return new KvraftError('COMPACTED', 'the first revision has been compacted');
    }
    this.#readers.set(id, reader);
    return watch;
  }

  /** etcd reports a denied watch with the text of a gRPC error, which its Go client compares. */
  #refusalOf(error: KvraftError): string {
    if (error.code !== 'PERMISSION_DENIED' && error.code !== 'UNAUTHENTICATED') return reasonOf(error);
    const { isSilent } = this.#stream.principal;
    const code =
      error.code === 'PERMISSION_DENIED' || error instanceof ProtectedModeError
        ? 'PermissionDenied'
        : isSilent
          ? 'InvalidArgument'
          : 'Unauthenticated';
    return `rpc error: code = ${code} desc = ${etcdErrorOf(error, isSilent).message}`;
  }

  #eventOf(
    { key, record, previous, version, transaction = version }: ChangeEvent,
    withPrevKv: boolean,
  ): Event {
    const names = this.#backend.service.store;
    const before =
      withPrevKv && previous ? { prev_kv: keyValueOf(foundKeyOf(key, previous), names) } : undefined;
    if (record !== null) return { type: 'PUT', kv: keyValueOf(foundKeyOf(key, record), names), ...before };
    return { type: 'DELETE', kv: { key: bytesOf(key), mod_revision: revisionOf(transaction) }, ...before };
  }

  #send(id: bigint, events: readonly Event[], version: number, isFragmented = false, isOpen = false): void {
    const common = { header: this.#backend.header(revisionOf(version)), watch_id: id };
    // As in etcd, a fragment stays below the limit of a gRPC request, unless it has only one event.
    const bytesMax = this.#backend.service.store.settings.etcdRequestBytesMax + MESSAGE_MARGIN_BYTES;
    let first = 0;
    let bytes = RESPONSE_OVERHEAD_BYTES;
    for (const [i, { kv, prev_kv: before }] of isFragmented ? events.entries() : []) {
      const eventBytes = encodedBytesMax(kv) + encodedBytesMax(before);
      if (i > first && bytes + eventBytes >= bytesMax) {
        this.#stream.send({ ...common, events: events.slice(first, i), fragment: true });
        first = i;
        bytes = RESPONSE_OVERHEAD_BYTES;
      }
      bytes += eventBytes;
    }
    this.#stream.send({ ...common, events: events.slice(first), ...(isOpen && { fragment: true }) });
  }

  /** Sends what has waited for the last fragment. */
  #endFragments(): void {
    if (this.#fragmenting === null) return;
    this.#fragmenting = null;
    for (const response of this.#queued.splice(0)) this.#stream.send(response);
    this.onCapacity();
  }

  #failed(id: bigint, range: KeyRange, error: KvraftError): void {
    if (error.code !== 'COMPACTED') return this.#cancel(id, { cancel_reason: reasonOf(error) });
    // Only the error for a withheld value has a version. etcd gives no reason for a compaction.
    if (error.version !== undefined)
      return this.#cancel(id, {
        compact_revision: revisionOf(error.version),
        cancel_reason: `kvraft: ${error.message}`,
      });
    const oldest = this.#backend.service.store.revisions.oldestWatchable(scopeOf([range]));
    this.#cancel(id, { compact_revision: revisionOf(oldest) });
  }

  #cancel(id: bigint, response: Response): void {
    this.#close(id);
    this.#answer({ watch_id: id, canceled: true, ...response });
    if (this.#fragmenting === id) this.#endFragments();
    this.#answerProgressSoon();
  }

  #close(id: bigint): void {
    const watch = this.#watches.get(id);
    watch?.close();
    if (watch !== undefined) this.#blocked.delete(watch);
    this.#watches.delete(id);
    this.#readers.get(id)?.close();
    this.#readers.delete(id);
    this.#hasSent.delete(id);
  }

  #answer(response: Response): void {
    const whole = { header: this.#backend.header(), ...response };
    if (this.#fragmenting === null) this.#stream.send(whole);
    else if (this.#queued.push(whole) > QUEUED_MAX) {
      this.abandoned();
      this.#stream.fail(refusal('tooManyRequests'));
    }
  }

  /** Answers a progress request once every watch has sent all its events up to the current revision. */
  #answerProgress(): void {
    if (!this.#isProgressRequested) return;
    for (const watch of this.#watches.values()) if (watch.progress === null) return;
    this.#isProgressRequested = false;
    this.#answer({ watch_id: NO_WATCH });
  }

  /** Checks once for all watches that run in this turn. */
  #answerProgressSoon(): void {
    if (!this.#isProgressRequested || this.#isProgressScheduled) return;
    this.#isProgressScheduled = true;
    this.#backend.clock.defer(() => {
      this.#isProgressScheduled = false;
      this.#stream.principal.guard.run(() => this.#answerProgress());
    });
  }

  #notifyProgressLater(): void {
    if (this.#hasSent.size === 0) return;
    const { clock, service } = this.#backend;
    this.#timer ??= clock.setTimer(service.store.settings.etcdProgressIntervalMs, () => {
      this.#timer = null;
      for (const [id, hasSent] of this.#hasSent) {
        this.#hasSent.set(id, false);
        const version =
          hasSent || !this.#stream.hasCapacity || this.#fragmenting !== null
            ? null
            : (this.#watches.get(id)?.progress ?? null);
        if (version !== null) this.#stream.principal.guard.run(() => this.#send(id, [], version));
      }
      this.#notifyProgressLater();
    });
  }
}

const encodedBytesMax = (kv: Event['kv']): number =>
  kv === undefined ? 0 : KEY_OVERHEAD_BYTES + (kv.key?.length ?? 0) + (kv.value?.length ?? 0);

function reasonOf(error: KvraftError): string {
  // etcd has no limit on watches, and therefore no error text for exceeding one.
  if (error.code === 'OVERLOADED') return `kvraft: ${error.message}`;
  return (error.code === 'UNAUTHENTICATED' ? refusal('permissionDenied') : etcdErrorOf(error)).message;
}
