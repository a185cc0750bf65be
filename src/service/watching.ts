import { KvraftError } from '../base/errors.ts';
import type { ReadOutcome } from '../replica/replicator.ts';
import { ReadScope } from './access/read-scope.ts';
import type { Principal } from './access/principal.ts';
import type { KvReads } from './kv-reader.ts';
import type { Watcher, WatchHub } from './watch-hub.ts';
import { rangeOf } from '../kv/access/permissions.ts';
import type { AccessRequest } from './requests.ts';

/** What all watches of a server have in common. */
export interface WatchingParts {
  readonly reads: KvReads;
  readonly hub: WatchHub;
  /** Changes are to tell what was there before. */
  readonly withPrevious?: boolean;
  readBarrier(deadlineMs: number, done: (outcome: ReadOutcome) => void): void;
  check(principal: Principal, request: AccessRequest): KvraftError | null;
}

/** What is watched, and for whom. */
export interface Watched {
  readonly principal: Principal;
  readonly prefixes: readonly string[];
  /** The version of the first change that the client wants to know. */
  readonly from: number;
  /** Of a watch that goes on: what the client might see when it was told last. */
  readonly scope?: number | undefined;
}

/** What a look has found. */
export interface Found {
  /** There is nothing to tell, unless the client is to know how far he is. */
  readonly isEmpty: boolean;
  /** The version of the first change that it says nothing of. */
  readonly next: number;
}

/** Looks at the changes from a version on, as far as the client may see them; `compacted` if the first of them is no longer kept. */
export type Find<F extends Found> = (from: number, scope: ReadScope) => F | 'compacted';

/** Who serves the client. Nothing more is told until `goOn`. */
export interface WatchingHost<F extends Found> {
  /** Until when the cluster may take to answer a question, on the monotonic clock. */
  deadlineMs(): number;
  /** Whether the client may be told something now. */
  hasCapacity(): boolean;
  /** There is something to tell, and no room. */
  postponed(): void;
  tell(found: F): void;
  /** The watch has ended. */
  fail(error: KvraftError): void;
}

/** One client who follows the changes of some keys, whatever protocol he speaks. */
export class Watching<F extends Found = Found> implements Watcher {
  readonly prefixes: readonly string[];
  readonly #parts: WatchingParts;
  readonly #watched: Watched;
  readonly #find: Find<F>;
  readonly #host: WatchingHost<F>;
  readonly #scope: ReadScope;
  #from: number;
  next: number;
  #isOver = false;

  constructor(parts: WatchingParts, watched: Watched, find: Find<F>, host: WatchingHost<F>) {
    const { principal, prefixes, from, scope } = watched;
    this.prefixes = prefixes;
    this.#parts = parts;
    this.#watched = watched;
    this.#find = find;
    this.#host = host;
    this.#scope = new ReadScope(principal, prefixes, scope);
    this.#from = from;
    this.next = from;
  }

  get from(): number {
    return this.#from;
  }

  /** What the client may see: he brings it along when he asks for more, whichever server he asks. */
  get scope(): number {
    return this.#scope.number;
  }

  /** No change of these keys is kept from the client. */
  get seesAll(): boolean {
    return this.#scope.isWhole;
  }

  start(): void {
    const { principal, prefixes } = this.#watched;
    for (const prefix of prefixes)
      this.#parts.check(principal, {
        type: 'range',
        action: 'watch',
        range: rangeOf(prefix),
        isPartial: true,
      });
    if (this.#scope.needsNewest || this.#refusal() !== null) this.#askAnew();
    else this.#parts.hub.add(this);
    if (this.#isAhead) this.#confirm();
  }

  /** The client knows what he was told, and there is room for more. */
  goOn(): void {
    if (this.#isOver) return;
    this.#from = this.next;
    this.#parts.hub.add(this);
  }

  /** There is room for what was postponed. */
  tryAgain(): void {
    if (!this.#isOver) this.#parts.hub.add(this);
  }

  /** Nothing more is told. */
  end(): void {
    this.#isOver = true;
    this.#parts.hub.remove(this);
  }

  look(): void {
    if (!this.#host.hasCapacity()) return this.#host.postponed();
    if (this.#refusal() !== null) return this.#askAnew();
    const found = this.#find(this.next, this.#scope);
    if (found === 'compacted') return this.#fail(compacted(this.next));
    this.next = found.next;
    const { hub } = this.#parts;
    if (!found.isEmpty || hub.isLate(this)) this.#host.tell(found);
    else hub.add(this);
  }

  get #isAhead(): boolean {
    return this.#watched.from > this.#parts.reads.version + 1;
  }

  /**
   * This server may be behind the one that the client had its version from. If not, the version is another cluster's, and what
   * happens until this one comes to it would be missed.
   */
  #confirm(): void {
    this.#ask((outcome) => {
      if (!outcome.ok) this.#fail(outcome.error);
      else if (this.#isAhead) this.#fail(ahead(this.#watched.from, this.#parts.reads.version));
    });
  }

  /** Why the client is not told of changes; null: it is. */
  #refusal(): KvraftError | null {
    const { withPrevious = false, reads } = this.#parts;
    return this.#scope.refusal() ?? (withPrevious && !reads.hasHistory ? noHistory() : null);
  }

  /** This server may be behind with what the client may read: the watch goes on, or ends, by what is true now. */
  #askAnew(): void {
    this.#ask((outcome) => {
      const refusal = outcome.ok ? this.#refusal() : outcome.error;
      if (refusal === null) this.#parts.hub.add(this);
      else this.#fail(refusal);
    });
  }

  #ask(done: (outcome: ReadOutcome) => void): void {
    this.#parts.readBarrier(this.#host.deadlineMs(), (outcome) => {
      if (!this.#isOver) done(outcome);
    });
  }

  #fail(error: KvraftError): void {
    this.end();
    this.#host.fail(error);
  }
}

/** The cluster stands at the first release. */
export const noHistory = (): KvraftError =>
  new KvraftError(
    'UNSUPPORTED_VERSION',
    'what keys had before is known once the cluster has finished its upgrade to release 2: kvraft upgrade --finish',
  );

const compacted = (from: number): KvraftError =>
  new KvraftError(
    'COMPACTED',
    `the changes from version ${from} on are not kept any more: read the keys anew, and watch from there`,
  );

const ahead = (from: number, version: number): KvraftError =>
  new KvraftError(
    'COMPACTED',
    `version ${from} is above this cluster's own, ${version}, and of the time before a restore, perhaps: read the keys anew, and watch from there`,
  );
