/** A change to a key, as reported by the server. */
export interface Change {
  readonly type: 'put' | 'delete' | 'expire' | 'flush';
  /** The percent-encoded key. Empty for a flush. */
  readonly key: string;
  readonly version: number;
  /** The start of the value as text. Absent if the change has no value. */
  readonly value?: string;
  /** When the change was made, by the local clock. Absent if not requested or no longer known. */
  readonly madeAt?: number;
}

/** The changes since the previous summary. */
export interface Summary {
  /** When the summary was received. */
  readonly at: number;
  /** The total number of changes, including unlisted ones. */
  readonly count: number;
  /** The most recent changes, oldest first. Truncated if there were too many to display. */
  readonly newest: readonly Change[];
}

/** `lost` means that some changes were missed and cannot be recovered. */
export type StreamState = 'waiting' | 'live' | 'lost';

export interface Watcher {
  readonly prefix: string;
  readonly onSummary: (summary: Summary) => void;
  readonly onState: (state: StreamState) => void;
}

/** A summary in the server's JSON format. */
interface SummaryJson {
  readonly prefix: string;
  readonly changes: number;
  readonly newest: readonly (Omit<Change, 'key' | 'madeAt'> & {
    readonly key?: string;
    readonly base64?: string;
    /** The age of the change in milliseconds. */
    readonly ago?: number;
  })[];
}

/** More frequent summaries would be unreadable and would add load on the server. */
const SUMMARY_INTERVAL_MS = 1_000;
/** The default limit on changes listed per summary. */
const LISTED = 20;
const RETRY_DELAY_MS = 2_000;

interface StreamOptions {
  /** Replays past changes from this version on, with their timestamps. */
  readonly from?: number | null;
  readonly listed?: number;
}

/** Multiplexes all watchers over one server-sent event stream. */
export class ChangeStream {
  readonly #address: string;
  /** The query parameters that every connection uses. */
  readonly #query: string;
  readonly #watchers = new Set<Watcher>();
  #source: EventSource | null = null;
  #prefixes = '';
  #state: StreamState = 'waiting';
  /** The version to resume from, or null to start with the next change. */
  #from: number | null;

  constructor(address: string, { from = null, listed = LISTED }: StreamOptions = {}) {
    this.#address = address;
    this.#from = from;
    this.#query = `values=text&newest=${listed}&every=${SUMMARY_INTERVAL_MS}${from === null ? '' : '&ago=true'}`;
  }

  /** Adds a watcher. Returns a function that removes it. */
  watch(watcher: Watcher): () => void {
    this.#watchers.add(watcher);
    watcher.onState(this.#state === 'live' ? 'live' : 'waiting');
    this.#connect();
    return () => {
      this.#watchers.delete(watcher);
      this.#connect();
    };
  }

  /** Reconnects if the set of watched prefixes has changed. */
  #connect(): void {
    const prefixes = new Set([...this.#watchers].map(({ prefix }) => prefix));
    const wanted = [...prefixes].map((prefix) => `prefix=${prefix}`).join('&');
    if (this.#source !== null && wanted === this.#prefixes) return;
    this.#source?.close();
    this.#source = null;
    this.#prefixes = wanted;
    if (prefixes.size === 0) {
      this.#from = null;
      this.#setState('waiting');
      return;
    }
    const from = this.#from === null ? '' : `&from=${this.#from}`;
    const source = new EventSource(`${this.#address}?${this.#query}&${wanted}${from}`);
    this.#source = source;
    source.addEventListener('summary', (event) => this.#onSummaryEvent(event));
    source.addEventListener('open', () => this.#setState('live'));
    source.addEventListener('lost', (event) => {
      this.#advance(event);
      this.#setState('lost');
    });
    source.addEventListener('error', () => {
      this.#setState('waiting');
      // EventSource reconnects automatically, except after the server has rejected the request.
      if (source.readyState === EventSource.CLOSED) setTimeout(() => this.#retry(source), RETRY_DELAY_MS);
    });
  }

  #retry(source: EventSource): void {
    if (this.#source !== source) return;
    this.#source = null;
    this.#connect();
  }

  /** Records the stream's position, so that a new connection can resume from it. */
  #advance({ lastEventId }: MessageEvent): void {
    // The event ID starts with the version and may continue with the user's read scope.
    if (lastEventId !== '') this.#from = Number.parseInt(lastEventId) + 1;
  }

  #onSummaryEvent(event: MessageEvent<string>): void {
    this.#advance(event);
    const { prefix, changes: count, newest } = JSON.parse(event.data) as SummaryJson;
    const at = Date.now();
    const summary = {
      at,
      count,
      newest: newest.map(({ key = '', base64, ago, ...change }) => ({
        ...change,
        key,
        ...(base64 !== undefined && { value: '(binary data)' }),
        ...(ago !== undefined && { madeAt: at - ago }),
      })),
    };
    for (const watcher of this.#watchers) if (watcher.prefix === prefix) watcher.onSummary(summary);
  }

  #setState(state: StreamState): void {
    this.#state = state;
    for (const watcher of this.#watchers) watcher.onState(state);
  }
}
