import type { Change, ServerState } from '../changes.ts';

type Of<Type extends Change['type']> = Extract<Change, { readonly type: Type }>;
export type Message = Of<'message'>;
export type Sentence = Of<'sentence'>;
export type ElectionTimer = Of<'patience'>;
export type Link = Pick<Of<'link'>, 'isCut' | 'slowMs'>;

export interface Request extends Of<'request'> {
  answer: Of<'answer'> | null;
}

/** An event that is marked on the timeline. */
export interface Mark {
  readonly atMs: number;
  readonly kind: 'sentence' | 'leader' | 'down';
  readonly title: string;
}

const OPEN: Link = { isCut: false, slowMs: 0 };
/** How long a response stays beside its server, in message delays. */
const ANSWER_SHOWN = 8;
const calm: ReadonlySet<string> = new Set(['heartbeat', 'heartbeat-answer', 'other']);

/** The recorded events of a run, which can be queried at any point in time. */
export class Recording {
  readonly #servers = new Map<number, Track<ServerState>>();
  readonly #patience = new Map<number, Track<ElectionTimer>>();
  readonly #links = new Map<string, Track<Link>>();
  readonly #entries = new Map<string, string>();
  /** The leader of each term. A term has at most one leader (paper §5.2). */
  readonly #leaders = new Map<number, number>();
  readonly #messages: Message[] = [];
  readonly #messageTimes: number[] = [];
  #flightMsMax = 0;
  #flightMsSum = 0;
  #flights = 0;
  readonly #requests: Request[] = [];
  readonly sentences: Sentence[] = [];
  readonly #notes = new Track<string>();
  readonly marks: Mark[] = [];
  readonly #lines: { readonly atMs: number; readonly text: string }[] = [];
  readonly #lineTimes: number[] = [];
  /** The times of visible changes, excluding timers and heartbeats. */
  readonly #steps: number[] = [];
  openingMs = 0;
  /** Entries up to this index were written during the setup. */
  openingIndex = 0;
  edgeMs = 0;
  end: Of<'end'> | null = null;

  /** Changes must be added in chronological order. */
  add(change: Change): void {
    switch (change.type) {
      case 'server':
        return this.#addServer(change);
      case 'patience':
        return trackOf(this.#patience, change.id).add(change.atMs, change);
      case 'link':
        this.#step(change.atMs);
        return trackOf(this.#links, `${change.from}>${change.to}`).add(change.atMs, change);
      case 'entry':
        this.#entries.set(`${change.index}/${change.term}`, change.text);
        return;
      case 'message':
        return this.#addMessage(change);
      case 'request':
        this.#step(change.atMs);
        this.#requests[change.id] = { ...change, answer: null };
        return;
      case 'answer': {
        this.#step(change.atMs);
        const request = this.#requests[change.id];
        if (request !== undefined) request.answer = change;
        return;
      }
      case 'line':
        this.#lines.push(change);
        this.#lineTimes.push(change.atMs);
        return;
      case 'opening':
        this.openingMs = change.atMs;
        this.openingIndex = change.index;
        return;
      case 'sentence':
        this.#step(change.atMs);
        this.sentences.push(change);
        this.marks.push({ atMs: change.atMs, kind: 'sentence', title: change.text });
        return;
      case 'note':
        this.#notes.add(change.atMs, change.text);
        return;
      case 'end':
        this.end = change;
    }
  }

  server(id: number, ms: number): ServerState | undefined {
    return this.#servers.get(id)?.at(ms);
  }

  patience(id: number, ms: number): ElectionTimer | undefined {
    return this.#patience.get(id)?.at(ms);
  }

  link(from: number, to: number, ms: number): Link {
    return this.#links.get(`${from}>${to}`)?.at(ms) ?? OPEN;
  }

  entryText(index: number, term: number): string {
    return this.#entries.get(`${index}/${term}`) ?? '';
  }

  /** Returns the leader of a term, or null if the term had none. */
  leaderOf(term: number): number | null {
    return this.#leaders.get(term) ?? null;
  }

  /** The average message delay. */
  get flightMs(): number {
    return this.#flights === 0 ? 10 : this.#flightMsSum / this.#flights;
  }

  /** The messages in flight at the given time. Lost messages stay visible for the average delay. */
  *messages(ms: number): Generator<Message> {
    for (let at = countUpTo(this.#messageTimes, ms) - 1; at >= 0; at--) {
      const message = this.#messages[at];
      if (message === undefined || message.atMs < ms - this.#flightMsMax) return;
      if ((message.arrivesMs ?? message.atMs + this.flightMs) > ms) yield message;
    }
  }

  /** The requests that are pending or have just completed at the given time. */
  requests(ms: number): Request[] {
    return this.#requests.filter(
      ({ atMs, answer }) =>
        atMs >= this.openingMs &&
        atMs <= ms &&
        (answer === null || answer.atMs + ANSWER_SHOWN * this.flightMs > ms),
    );
  }

  /** The last requests up to the given time, newest first. */
  history(ms: number, count: number): Request[] {
    const recordRequest = this.#requests.filter(({ atMs }) => atMs >= this.openingMs && atMs <= ms);
    return recordRequest.slice(-count).reverse();
  }

  /** The last trace lines up to the given time. */
  lines(ms: number, count: number): readonly { readonly atMs: number; readonly text: string }[] {
    const end = countUpTo(this.#lineTimes, ms);
    return this.#lines.slice(Math.max(0, end - count), end);
  }

  note(ms: number): string | undefined {
    return this.#notes.at(ms);
  }

  /** True if something is happening at the given time that deserves slow playback. */
  isBusy(ms: number): boolean {
    for (const { kind } of this.messages(ms)) if (!calm.has(kind)) return true;
    return this.requests(ms).some(({ atMs }) => ms < atMs + 2 * this.flightMs);
  }

  /** Returns the time of the next or previous visible change. */
  step(ms: number, direction: 1 | -1): number | undefined {
    const count = countUpTo(this.#steps, ms);
    if (direction === 1) return this.#steps[count];
    let at = count - 1;
    while (at >= 0 && (this.#steps[at] ?? 0) >= ms) at--;
    const before = this.#steps[at];
    return before === undefined || before < this.openingMs ? undefined : before;
  }

  #addServer({ atMs, id, state }: Of<'server'>): void {
    const track = trackOf(this.#servers, id);
    const before = track.at(atMs);
    track.add(atMs, state);
    if (state.role === 'leader' && !this.#leaders.has(state.term)) {
      this.#leaders.set(state.term, id);
      this.marks.push({ atMs, kind: 'leader', title: `Server ${id} becomes leader in term ${state.term}` });
    }
    if (before?.isUp === true && !state.isUp)
      this.marks.push({ atMs, kind: 'down', title: `Server ${id} is down` });
    if (before === undefined || fingerprintOf(before) !== fingerprintOf(state)) this.#step(atMs);
  }

  #addMessage(message: Message): void {
    this.#messages.push(message);
    this.#messageTimes.push(message.atMs);
    if (message.arrivesMs !== null) {
      const flightMs = message.arrivesMs - message.atMs;
      this.#flightMsMax = Math.max(this.#flightMsMax, flightMs);
      this.#flightMsSum += flightMs;
      this.#flights++;
    }
    if (!calm.has(message.kind)) this.#step(message.atMs);
  }

  #step(atMs: number): void {
    if (atMs > (this.#steps.at(-1) ?? -1)) this.#steps.push(atMs);
  }
}

/** A fingerprint of the visible parts of a server's state. */
const fingerprintOf = ({
  isUp,
  role,
  term,
  votedFor,
  leaderId,
  lastIndex,
  commitIndex,
  keys,
  troubles,
}: ServerState): string =>
  `${isUp} ${role} ${term} ${votedFor} ${leaderId} ${lastIndex} ${commitIndex} ${keys.join()} ${troubles.join()}`;

function trackOf<Key, T>(tracks: Map<Key, Track<T>>, key: Key): Track<T> {
  let track = tracks.get(key);
  if (track === undefined) tracks.set(key, (track = new Track()));
  return track;
}

/** A value that changes over time. Values must be added in chronological order. */
class Track<T> {
  readonly #times: number[] = [];
  readonly #values: T[] = [];
  /** The index found by the last lookup. The next lookup usually has the same result. */
  #at = 0;

  add(atMs: number, value: T): void {
    this.#times.push(atMs);
    this.#values.push(value);
  }

  /** Returns the value at the given time, or undefined before the first value. */
  at(ms: number): T | undefined {
    const next = this.#times[this.#at + 1] ?? Infinity;
    const isCached = (this.#times[this.#at] ?? Infinity) <= ms && ms < next;
    if (!isCached) this.#at = countUpTo(this.#times, ms) - 1;
    return this.#values[this.#at];
  }
}

/** Counts the elements of the sorted array `times` that are at most `ms`. */
function countUpTo(times: readonly number[], ms: number): number {
  let from = 0;
  let to = times.length;
  while (from < to) {
    const middle = (from + to) >>> 1;
    if ((times[middle] ?? Infinity) <= ms) from = middle + 1;
    else to = middle;
  }
  return from;
}
