import { RingQueue } from '../../../base/ring-queue.ts';
import type { Principal } from '../access/principal.ts';

/** A longer queue of invalidations is replaced by one for all keys. */
const QUEUE_BYTES_MAX = 4 * 1_024 * 1_024;
const NAME_OVERHEAD_BYTES = 32;

/** A connection, as the receiver of invalidations. */
export interface CacheOwner {
  readonly id: number;
  readonly principal: Principal;
  readonly isOpen: boolean;
  /** True while the client has too much output to read. */
  readonly isBehind: boolean;
  /** Closes a subscriber whose limits leave no space for a message of this size, and returns true if it did. */
  closeIfBehind(messageBytes: number): boolean;
  /** Buffers an invalidation of these keys, or of all keys for null. */
  invalidate(names: readonly string[] | null, isRedirected: boolean): void;
  /** Buffers the notice that the client with this id can no longer receive the connection's invalidations. */
  reportBrokenRedirect(id: number): void;
  flush(): void;
  kill(): void;
}

/** The options of CLIENT TRACKING. */
export interface TrackingOptions {
  readonly mode: 'default' | 'optin' | 'optout' | 'bcast';
  /** Sorted. There is at least one in the mode `bcast`, and none in the others. */
  readonly prefixes: readonly string[];
  readonly isNoLoop: boolean;
  readonly redirect: CacheOwner | null;
}

/** A request of a tracking client, from its submission to its reply. */
export interface TrackedRequest {
  readonly tag: string;
  readonly tracker: Tracker;
  /** True if the client may cache what the request reads. */
  readonly isCached: boolean;
  isAnswered: boolean;
}

/** The invalidations of one connection that has turned tracking on. It keeps them in order with the connection's replies. */
export class Tracker {
  readonly owner: CacheOwner;
  options: TrackingOptions;
  /** Set by CLIENT CACHING, which makes the next command an exception to OPTIN or OPTOUT. */
  hasException = false;
  isRedirectBroken = false;
  /** In order of execution: key names, null for all keys, and requests whose replies must precede the rest. */
  readonly #queue = new RingQueue<string | null | TrackedRequest>();
  #queueBytes = 0;
  #endsWithAll = false;

  constructor(owner: CacheOwner, options: TrackingOptions) {
    this.owner = owner;
    this.options = options;
  }

  get prefixes(): readonly string[] {
    return this.options.prefixes;
  }

  /** Whether the keys that the next command reads are tracked. */
  get cachesNext(): boolean {
    const { mode } = this.options;
    return mode === 'default' || mode === (this.hasException ? 'optin' : 'optout');
  }

  /** Holds back later invalidations until the request is answered. */
  holdFor(request: TrackedRequest): void {
    this.#queue.push(request);
    this.#endsWithAll = false;
  }

  /** Queues an invalidation of a key, or of all keys for null. */
  add(name: string | null): void {
    if (this.#endsWithAll) return;
    this.#queue.push(name);
    this.#endsWithAll = name === null;
    this.#queueBytes += bytesOf(name);
    if (this.#queueBytes > QUEUE_BYTES_MAX) this.#collapse();
  }

  /** Buffers the invalidations that wait for no reply in their connection. */
  deliver(): void {
    const queue = this.#queue;
    if (queue.length === 0 || (this.options.redirect === null && this.owner.isBehind)) return;
    const names: string[] = [];
    for (let item = queue.peek(); item !== undefined && !isUnanswered(item); item = queue.peek()) {
      queue.shift();
      if (item !== null && typeof item === 'object') continue;
      this.#queueBytes -= bytesOf(item);
      if (item !== null) names.push(item);
      else {
        this.#sendNames(names.splice(0));
        this.#send(null);
      }
    }
    this.#sendNames(names);
    this.#endsWithAll &&= queue.length > 0;
  }

  #collapse(): void {
    for (let left = this.#queue.length; left > 0; left--) {
      const item = this.#queue.shift() ?? null;
      if (isUnanswered(item)) this.#queue.push(item);
    }
    this.#queueBytes = 0;
    this.#endsWithAll = false;
    this.add(null);
  }

  /** As in Redis, a broadcast has one message for each prefix, and the other modes have one for each key. */
  #sendNames(names: readonly string[]): void {
    if (this.options.mode !== 'bcast') return names.forEach((name) => this.#send([name]));
    const sorted = [...new Set(names)].sort();
    let end = 0;
    for (const prefix of this.prefixes) {
      const start = end;
      while (sorted[end]?.startsWith(prefix) === true) end++;
      if (end > start) this.#send(sorted.slice(start, end));
    }
  }

  #send(names: readonly string[] | null): void {
    const { redirect } = this.options;
    if (redirect === null) return this.owner.invalidate(names, false);
    if (redirect.isOpen && !redirect.closeIfBehind(0) && !redirect.principal.isAuthenticated) redirect.kill();
    if (redirect.isOpen) return redirect.invalidate(names, true);
    this.isRedirectBroken = true;
    this.owner.reportBrokenRedirect(redirect.id);
  }
}

const bytesOf = (name: string | null): number => (name?.length ?? 0) + NAME_OVERHEAD_BYTES;

const isUnanswered = (item: string | null | TrackedRequest): boolean =>
  typeof item === 'object' && item?.isAnswered === false;
