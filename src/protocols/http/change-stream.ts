import type { KvraftError } from '../../base/errors.ts';
import type { Principal } from '../../service/access/principal.ts';
import { Watching, type Find, type Found, type WatchingParts } from '../../service/watching.ts';
import { idLine, type StreamPlace } from './change-events.ts';
import type { HttpStream, HttpStreamHost } from './http-stream.ts';
import type { ValueStyle } from './http-values.ts';

/** The last event for a client that does not read. It has no id: what comes next is told when he connects again. */
const SLOW = `event: slow\ndata: ${JSON.stringify({
  code: 'TIMEOUT',
  message:
    'nothing was read for 15 seconds: connect again with the id of the last event, and nothing is missing',
})}\n\n`;

/** What a client wants to follow. */
export interface StreamQuery {
  readonly principal: Principal;
  readonly prefixes: readonly string[];
  readonly values: ValueStyle | undefined;
  /** Whether he is told what was there before. */
  readonly previous: boolean;
  /** He wants summaries with so many changes each; undefined: every change. */
  readonly newest: number | undefined;
  /** Whether changes in summaries say how long ago they were made. */
  readonly ago: boolean;
  /** How long he rests when he was told something. */
  readonly everyMs: number;
}

/** What a client is told at once. */
export interface News extends Found {
  /** As events. */
  readonly text: Buffer;
  /** More has happened that belongs to it: he does not rest. */
  readonly isPart: boolean;
}

/** What the streams of a server share. */
export interface StreamsHost {
  readonly parts: WatchingParts;
  deadlineMs(): number;
  /** Calls back after so long, together with other streams. */
  rest(forMs: number, goOn: () => void): void;
  /** Calls back when what has failed may work again. */
  tryLater(again: () => void): void;
  /** What looks for the changes that a client wants to know. */
  finderFor(query: StreamQuery): Find<News>;
}

/** The changes of some keys as server-sent events, to one client. */
export class ChangeStream implements HttpStreamHost {
  readonly #host: StreamsHost;
  readonly #query: StreamQuery;
  #stream: HttpStream | null = null;
  #watching: Watching | null = null;
  /** Changes wait until the client has taken others. */
  #isPostponed = false;
  /** As of the last sign of life. */
  #taken = -1;
  #isOver = false;

  constructor(host: StreamsHost, query: StreamQuery) {
    this.#host = host;
    this.#query = query;
  }

  start(stream: HttpStream, place: StreamPlace): void {
    this.#stream = stream;
    this.#follow(place);
    // Where to go on if the connection breaks before anything happens. Without data, nobody is told of an event.
    if (place.from === 0) this.#write(`${idLine(this.#host.parts.reads.version, null)}\n`);
  }

  /**
   * To be called now and then: proxies end connections that say nothing, and clients that do not read are not waited for. Who reads again
   * soon finds the reason behind what he was sent, and goes on there.
   */
  giveSign(): void {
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
    if (!this.#isPostponed) return;
    this.#isPostponed = false;
    this.#watching?.tryAgain();
  }

  stopping(): void {
    this.ended();
    this.#stream?.end();
  }

  ended(): void {
    this.#isOver = true;
    this.#watching?.end();
  }

  #follow({ from, scope }: StreamPlace): void {
    if (this.#isOver) return;
    const { parts } = this.#host;
    const { principal, prefixes, previous: withPrevious, everyMs } = this.#query;
    const first = from === 0 ? parts.reads.version + 1 : from;
    const watching: Watching<News> = new Watching(
      { ...parts, withPrevious },
      { principal, prefixes, from: first, scope },
      this.#host.finderFor(this.#query),
      {
        deadlineMs: () => this.#host.deadlineMs(),
        hasCapacity: () => this.#stream?.hasCapacity === true,
        postponed: () => {
          this.#isPostponed = this.#stream?.isFull === true;
          if (!this.#isPostponed) this.#host.rest(everyMs, () => watching.tryAgain());
        },
        tell: ({ isEmpty, isPart, text, next }) => {
          const { seesAll, scope } = watching;
          if (isEmpty) this.#write(`${idLine(next - 1, seesAll ? null : scope)}\n`);
          else this.#stream?.write(text);
          this.#host.rest(isPart ? 0 : everyMs, () => watching.goOn());
        },
        fail: (error) => this.#failed(error, { from: watching.next, scope: watching.scope || scope }),
      },
    );
    this.#watching = watching;
    watching.start();
  }

  #failed(error: KvraftError, place: StreamPlace): void {
    const { code, message } = error;
    const isRefused = code === 'PERMISSION_DENIED' || code === 'UNAUTHENTICATED';
    if (code !== 'COMPACTED' && !isRefused) {
      // There is no majority just now: what happens is told once there is one.
      return this.#host.tryLater(() => this.#follow(place));
    }
    const { version } = this.#host.parts.reads;
    // The client goes on from here, now and when it connects anew, and not from where it cannot.
    this.#write(`${idLine(version, null)}event: lost\ndata: ${JSON.stringify({ code, message })}\n\n`);
    if (isRefused) this.stopping();
    else this.#follow({ from: version + 1 });
  }

  #write(text: string): void {
    if (!this.#isOver) this.#stream?.write(Buffer.from(text));
  }
}
