/** A change to a key, as reported by the server. */
export interface Change {
  readonly type: 'put' | 'delete' | 'expire' | 'flush';
  /** The percent-encoded key. Empty for a flush. */
  readonly key: string;
  readonly version: number;
  /** The start of the value as text. Absent if the change has no value. */
  readonly value?: string;
  /** When the change was made, by the local clock. Absent if no longer known. */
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
  /** Unless the state is `waiting`, every change after version `position` will be reported. */
  readonly onState: (state: StreamState, position: number) => void;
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
  /** Replays the changes after this version. */
  readonly after?: number | null;
  readonly listed?: number;
  /** Called when all changes up to this version have been reported. */
  readonly onPosition?: (version: number) => void;
}

/**
 * Multiplexes all watchers over one server-sent event stream. It does not use `EventSource`, which hides
 * event IDs that come without data. Without them, changes would be lost whenever the stream reconnects.
 */
export class ChangeStream {
  readonly #address: string;
  readonly #onPosition: StreamOptions['onPosition'];
  readonly #watchers = new Set<Watcher>();
  #connection = new AbortController();
  #prefixes = '';
  #state: StreamState = 'waiting';
  /** The version to resume after, or null to start with the next change. */
  #position: number | null;

  constructor(address: string, { after = null, listed = LISTED, onPosition }: StreamOptions = {}) {
    this.#address = `${address}?values=text&newest=${listed}&every=${SUMMARY_INTERVAL_MS}&ago=true`;
    this.#position = after;
    this.#onPosition = onPosition;
  }

  /** Adds a watcher. Returns a function that removes it. */
  watch(watcher: Watcher): () => void {
    this.#watchers.add(watcher);
    watcher.onState(this.#state === 'waiting' ? 'waiting' : 'live', this.#position ?? 0);
    this.#connect();
    return () => {
      this.#watchers.delete(watcher);
      this.#connect();
    };
  }

  /** Reconnects if the set of watched prefixes has changed. */
  #connect(): void {
    const prefixes = new Set([...this.#watchers].map(({ prefix }) => prefix));
    const wanted = [...prefixes].map((prefix) => `&prefix=${prefix}`).join('');
    if (wanted === this.#prefixes) return;
    this.#prefixes = wanted;
    this.#connection.abort();
    this.#connection = new AbortController();
    if (prefixes.size > 0) return void this.#follow(this.#connection.signal);
    this.#position = null;
    this.#state = 'waiting';
  }

  /** Keeps a connection open until the signal aborts. */
  async #follow(signal: AbortSignal): Promise<void> {
    // The server's IDs can include the user's read scope, which applies only to these prefixes.
    let lastId = this.#position === null ? '' : String(this.#position);
    while (!signal.aborted) {
      for await (const { id, event, data } of eventsOf(this.#address + this.#prefixes, lastId, signal)) {
        if (id !== undefined) this.#position = Number.parseInt((lastId = id));
        if (event === 'lost') this.#setState('lost');
        else if (this.#state === 'waiting' && this.#position !== null) this.#setState('live');
        if (event === 'summary') this.#report(JSON.parse(data ?? '') as SummaryJson);
        if (id !== undefined) this.#onPosition?.(Number.parseInt(id));
      }
      if (signal.aborted) return;
      this.#setState('waiting');
      await new Promise((resolve) => setTimeout(resolve, RETRY_DELAY_MS));
    }
  }

  #report({ prefix, changes: count, newest }: SummaryJson): void {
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
    for (const watcher of this.#watchers) watcher.onState(state, this.#position ?? 0);
  }
}

type ServerEvent = Partial<Record<'id' | 'event' | 'data', string>>;

/** Yields an empty event once connected, and then the server's events until the connection ends or fails. */
async function* eventsOf(address: string, lastId: string, signal: AbortSignal): AsyncGenerator<ServerEvent> {
  const headers = { 'X-Requested-With': 'fetch', ...(lastId !== '' && { 'Last-Event-ID': lastId }) };
  const response = await fetch(address, { headers, signal, cache: 'no-store' }).catch(() => null);
  if (response?.ok !== true || response.body === null || signal.aborted) return;
  yield {};
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ''; ;) {
    const text = (await reader.read().catch(() => null))?.value;
    if (text === undefined) return;
    const blocks = (rest + text).split('\n\n');
    rest = blocks.pop() ?? '';
    for (const block of blocks) {
      if (signal.aborted) return;
      const fields = block.split('\n').map((line) => line.split(/: (.*)/s, 2));
      yield Object.fromEntries(fields) as ServerEvent;
    }
  }
}
