/** A change of a key, as the server tells it. */
export interface Change {
  readonly type: 'put' | 'delete' | 'expire' | 'flush';
  /** Escaped; empty where all keys are gone at once. */
  readonly key: string;
  readonly version: number;
  /** What the value begins with, as text; absent where there is none. */
  readonly value?: string;
  /** When it was made, by the clock of this machine. Absent: nobody asked, or the cluster does not remember. */
  readonly madeAt?: number;
}

/** What has happened since somebody was told last. */
export interface Summary {
  /** When it was heard here. */
  readonly at: number;
  /** How many changes there were. */
  readonly count: number;
  /** The last ones in their order: all, unless there were too many for anybody to read. */
  readonly newest: readonly Change[];
}

/** `lost`: some changes were not heard, and never will be. */
export type StreamState = 'waiting' | 'live' | 'lost';

export interface Watcher {
  readonly prefix: string;
  readonly tell: (summary: Summary) => void;
  readonly turn: (state: StreamState) => void;
}

/** The same in the words of the server. */
interface Told {
  readonly prefix: string;
  readonly changes: number;
  readonly newest: readonly (Omit<Change, 'key' | 'madeAt'> & {
    readonly key?: string;
    readonly base64?: string;
    /** Milliseconds. */
    readonly ago?: number;
  })[];
}

/** Nobody reads faster, and each time costs the server something. */
const TOLD_EVERY_MS = 1_000;
/** More changes at a time nobody could follow. */
const LISTED = 20;
const AGAIN_AFTER_MS = 2_000;

interface StreamOptions {
  /** The changes from this version on are old, and are to say when they were made. */
  readonly from?: number | null;
  readonly listed?: number;
}

/** One connection to the server for all who watch keys, whatever they watch. */
export class ChangeStream {
  readonly #address: string;
  /** How it is asked. */
  readonly #how: string;
  readonly #watchers = new Set<Watcher>();
  #source: EventSource | null = null;
  #prefixes = '';
  #state: StreamState = 'waiting';
  /** The version from which on changes are wanted; null: whichever comes next. */
  #from: number | null;

  constructor(address: string, { from = null, listed = LISTED }: StreamOptions = {}) {
    this.#address = address;
    this.#from = from;
    this.#how = `values=text&newest=${listed}&every=${TOLD_EVERY_MS}${from === null ? '' : '&ago=true'}`;
  }

  /** Gives back what ends it. */
  watch(watcher: Watcher): () => void {
    this.#watchers.add(watcher);
    watcher.turn(this.#state === 'live' ? 'live' : 'waiting');
    this.#connect();
    return () => {
      this.#watchers.delete(watcher);
      this.#connect();
    };
  }

  /** Asks for what is watched now, unless that is what comes already. */
  #connect(): void {
    const prefixes = new Set([...this.#watchers].map(({ prefix }) => prefix));
    const wanted = [...prefixes].map((prefix) => `prefix=${prefix}`).join('&');
    if (this.#source !== null && wanted === this.#prefixes) return;
    this.#source?.close();
    this.#source = null;
    this.#prefixes = wanted;
    if (prefixes.size === 0) {
      this.#from = null;
      this.#turn('waiting');
      return;
    }
    const from = this.#from === null ? '' : `&from=${this.#from}`;
    const source = new EventSource(`${this.#address}?${this.#how}&${wanted}${from}`);
    this.#source = source;
    source.addEventListener('summary', (event) => this.#hear(event));
    source.addEventListener('open', () => this.#turn('live'));
    source.addEventListener('lost', (event) => {
      this.#passed(event);
      this.#turn('lost');
    });
    source.addEventListener('error', () => {
      this.#turn('waiting');
      // It tries again by itself, unless the server has refused it.
      if (source.readyState === EventSource.CLOSED) setTimeout(() => this.#retry(source), AGAIN_AFTER_MS);
    });
  }

  #retry(source: EventSource): void {
    if (this.#source !== source) return;
    this.#source = null;
    this.#connect();
  }

  /** Everything up to here is known, also when another connection goes on. */
  #passed({ lastEventId }: MessageEvent): void {
    // Behind the version, the id may say what the reader can see.
    if (lastEventId !== '') this.#from = Number.parseInt(lastEventId) + 1;
  }

  #hear(event: MessageEvent<string>): void {
    this.#passed(event);
    const { prefix, changes: count, newest } = JSON.parse(event.data) as Told;
    const at = Date.now();
    const summary = {
      at,
      count,
      newest: newest.map(({ key = '', base64, ago, ...change }) => ({
        ...change,
        key,
        ...(base64 !== undefined && { value: 'bytes that are no text' }),
        ...(ago !== undefined && { madeAt: at - ago }),
      })),
    };
    for (const watcher of this.#watchers) if (watcher.prefix === prefix) watcher.tell(summary);
  }

  #turn(state: StreamState): void {
    this.#state = state;
    for (const watcher of this.#watchers) watcher.turn(state);
  }
}
