import { KvraftError } from '../../../common/errors.ts';
import type { Guard } from '../../../common/guard.ts';
import type { KeyRange } from '../../../api/access-change.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { KvService } from '../../service/kv-service.ts';
import type { Cursor, Page, NoPage } from '../../service/watch/pages.ts';
import type { Watch, WatchRequest, WatchSink } from '../../service/watch/watch.ts';
import { idLine } from './change-events.ts';
import type { BodyPart, HttpStream, HttpStreamHost } from './http-stream.ts';
import type { ValueStyle } from './http-values.ts';

/** The delay before a stream reopens a watch that failed for a temporary reason. */
const RETRY_MS = 1_000;

/** The last event for a client that does not read. It has no id, so the client resumes after the last change that it got. */
const SLOW = `event: slow\ndata: ${JSON.stringify({ code: 'TIMEOUT', message: 'the client read nothing for 15 seconds: reconnect with the id of the last event to resume without gaps' })}\n\n`;

export interface StreamQuery {
  readonly principal: Principal;
  readonly ranges: readonly KeyRange[];
  readonly values: ValueStyle | undefined;
  readonly previous: boolean;
  /** The number of changes listed in a summary; undefined: send every change. */
  readonly newest: number | undefined;
  /** Whether the changes in a summary include their age. */
  readonly ago: boolean;
  /** The pause after each page. */
  readonly everyMs: number;
}

export interface EventPage extends Page {
  readonly text: readonly BodyPart[];
  /** The next page follows without a pause. */
  readonly isPartial: boolean;
}

/** The state that all streams of a listener share. */
export interface StreamsHost {
  readonly service: KvService;
  /** Calls back after at most this delay, together with other streams. */
  after(delayMs: number, callback: () => void): void;
  read(cursor: Cursor, query: StreamQuery): EventPage | NoPage;
}

type Start = Pick<WatchRequest, 'from' | 'scope' | 'isResumed' | 'since'>;

/** Sends one watch to a client as server-sent events. */
export class ChangeStream implements HttpStreamHost, WatchSink<EventPage> {
  readonly #host: StreamsHost;
  readonly #query: StreamQuery;
  #stream: HttpStream | null = null;
  #watch: Watch<EventPage>;
  #isBlocked = false;
  /** The stream's count of written chunks at the last heartbeat. */
  #taken = -1;
  #isOver = false;
  readonly #ignoreLeader: () => void;

  /** Throws if the service refuses the watch. */
  constructor(host: StreamsHost, query: StreamQuery, start: Start) {
    this.#host = host;
    this.#query = query;
    const watch = this.#open(start);
    if (watch instanceof KvraftError) throw watch;
    this.#watch = watch;
    this.#ignoreLeader = host.service.leader.onLost(this.guard, (error) => this.#leaderLost(error));
  }

  /** `sendsId`: the client does not know its position, and needs it in case the connection breaks before the first event. */
  attach(stream: HttpStream, sendsId: boolean): void {
    this.#stream = stream;
    if (sendsId) this.#write(`${idLine(this.#watch.start - 1)}\n`);
  }

  get guard(): Guard {
    return this.#query.principal.guard;
  }

  /**
   * Keeps proxies from closing an idle connection. Ends the stream of a client that does not read, and
   * destroys its connection at the next heartbeat.
   */
  heartbeat(): void {
    const stream = this.#stream;
    if (stream === null) return;
    const isStuck = stream.isWaiting && stream.taken === this.#taken;
    this.#taken = stream.taken;
    if (!stream.isWaiting) this.#write(':\n\n');
    else if (isStuck && this.#isOver) stream.cut();
    else if (isStuck) {
      this.#write(SLOW);
      this.stopping();
    }
  }

  onCapacity(): void {
    if (!this.#isBlocked) return;
    this.#isBlocked = false;
    this.#watch.resume();
  }

  stopping(): void {
    this.ended();
    this.#stream?.end();
  }

  ended(): void {
    this.#isOver = true;
    this.#ignoreLeader();
    this.#watch.close();
  }

  read(cursor: Cursor): EventPage | NoPage {
    return this.#host.read(cursor, this.#query);
  }

  hasCapacity(): boolean {
    return this.#stream?.hasCapacity === true;
  }

  blocked(): void {
    this.#isBlocked = this.#stream?.isFull === true;
    // There is no notification when the server's memory budget frees up.
    if (!this.#isBlocked) this.#resumeAfter(this.#query.everyMs);
  }

  deliver({ isEmpty, isPartial, text, next }: EventPage): void {
    // An id without data moves the client's position, and raises no event.
    if (isEmpty) this.#write(`${idLine(next - 1, this.#watch.scope)}\n`);
    else this.#stream?.write(...text);
    this.#resumeAfter(isEmpty || isPartial ? 0 : this.#query.everyMs);
  }

  fail({ code, message }: KvraftError): void {
    const { next, scope, since, isAdmitted: isResumed } = this.#watch;
    const isDenied = code === 'PERMISSION_DENIED' || code === 'UNAUTHENTICATED';
    if (code !== 'COMPACTED' && !isDenied)
      return this.#reopenLater({ from: next, scope: scope.number, isResumed, since });
    const { version } = this.#host.service.store;
    this.#write(`${idLine(version)}event: lost\ndata: ${JSON.stringify({ code, message })}\n\n`);
    if (isDenied) this.stopping();
    else this.#reopen({ from: version + 1, isResumed });
  }

  /** The event has no id, so the client resumes after the last change that it got. */
  #leaderLost({ code, message }: KvraftError): void {
    this.#write(`event: unavailable\ndata: ${JSON.stringify({ code, message })}\n\n`);
    this.stopping();
  }

  #open(start: Start): Watch<EventPage> | KvraftError {
    const { principal, ranges, previous: withPrevious } = this.#query;
    return this.#host.service.watch.open(
      { principal, ranges, withPrevious, wantsProgress: true, ...start },
      this,
    );
  }

  #reopen(start: Start): void {
    if (this.#isOver) return;
    const watch = this.#open(start);
    if (watch instanceof KvraftError) this.#reopenLater(start);
    else this.#watch = watch;
  }

  #reopenLater(start: Start): void {
    this.#host.after(RETRY_MS, () => this.guard.run(() => this.#reopen(start)));
  }

  #resumeAfter(delayMs: number): void {
    const watch = this.#watch;
    this.#host.after(delayMs, () => this.guard.run(() => watch.resume()));
  }

  #write(text: string): void {
    if (!this.#isOver) this.#stream?.write(Buffer.from(text));
  }
}
