import { signal } from '@preact/signals';
import { ChangeStream, type Change, type StreamState, type Summary } from '../changes/stream.ts';
import { watchChanges } from '../changes/watch-changes.ts';

/** The maximum number of lines that the feed keeps. */
export const LINES_MAX = 500;

/** How many versions to look back. */
const VERSIONS = 1_000;
/** The maximum number of past changes to list. */
const LISTED = 100;
/** The server sends nothing to a user who can read none of the past changes. */
const TIMEOUT_MS = 20_000;

interface ShownChange extends Change {
  /** When the change was made. Null for a past change whose time is no longer known. */
  readonly at: number | null;
}

/** A placeholder for changes that are not listed. */
interface Gap {
  readonly at: number;
  /** The sort position among the changes. */
  readonly version: number;
  readonly unlisted: number;
  /** The watched prefix that the unlisted changes belong to. */
  readonly prefix: string;
}

export type Line = ShownChange | Gap;

export const isGap = (line: Line): line is Gap => 'unlisted' in line;

/** Recent changes, newest first. Received changes are kept when the user switches to another prefix. */
export class Feed {
  readonly state = signal<StreamState>('waiting');
  /** The last summary if it was truncated, otherwise null. */
  readonly excerpt = signal<Summary | null>(null);
  readonly isPaused = signal(false);
  /** The number of changes received while paused. */
  readonly missed = signal(0);
  readonly #lines = signal<readonly Line[]>([]);
  #waiting: readonly Line[] = [];

  /** Starts watching a prefix. Returns a function that cancels the watch. */
  watch(prefix: string): () => void {
    let endReplay: (() => void) | undefined;
    const end = watchChanges({
      prefix,
      onSummary: (summary) => this.#receive(prefix, summary),
      onState: (state, position) => {
        this.state.value = state;
        if (state !== 'live') return;
        // The replay ends where the live changes begin, so no change falls between the two.
        endReplay?.();
        endReplay = replay(prefix, position, ({ newest }) =>
          this.#add(newest.map((change) => ({ ...change, at: change.madeAt ?? null }))),
        );
      },
    });
    return () => {
      end();
      endReplay?.();
    };
  }

  /** Returns the lines for keys with this prefix. */
  linesOf(prefix: string): readonly Line[] {
    return this.#lines.value.filter((line) =>
      isGap(line) ? line.prefix === prefix : line.type === 'flush' || line.key.startsWith(prefix),
    );
  }

  pause(): void {
    this.isPaused.value = true;
  }

  resume(): void {
    this.isPaused.value = false;
    this.missed.value = 0;
    this.#show(this.#waiting);
    this.#waiting = [];
  }

  #receive(prefix: string, summary: Summary): void {
    const { at, count, newest } = summary;
    const lines: Line[] = newest.map((change) => ({ ...change, at: change.madeAt ?? at }));
    const unlisted = count - newest.length;
    this.excerpt.value = unlisted > 0 ? summary : null;
    // Most unlisted changes precede the listed ones.
    if (unlisted > 0) lines.push({ at, version: (newest[0]?.version ?? 0) - 0.5, unlisted, prefix });
    if (this.isPaused.peek()) this.missed.value += count;
    this.#add(lines);
  }

  #add(lines: readonly Line[]): void {
    if (this.isPaused.peek()) this.#waiting = joined(this.#waiting, lines);
    else this.#show(lines);
  }

  #show(lines: readonly Line[]): void {
    this.#lines.value = joined(this.#lines.peek(), lines);
  }
}

/** Merges two lists of lines without duplicates. */
function joined(known: readonly Line[], more: readonly Line[]): readonly Line[] {
  const versions = new Set(known.map(({ version }) => version));
  return [...known, ...more.filter(({ version }) => !versions.has(version))]
    .toSorted((a, b) => b.version - a.version)
    .slice(0, LINES_MAX);
}

/**
 * Reports the most recent changes up to at least version `through`, so that the Live view does not start empty.
 * Returns a function that cancels the request.
 */
function replay(prefix: string, through: number, onSummary: (summary: Summary) => void): () => void {
  if (through === 0) return () => undefined;
  const stream = new ChangeStream(new URL('v1/changes', document.baseURI).href, {
    after: Math.max(0, through - VERSIONS),
    listed: LISTED,
    onPosition: (version) => version >= through && end(),
  });
  // Watching all keys as well makes the server report its position even if no key with the prefix has changed.
  const ends = [
    stream.watch({ prefix, onSummary, onState: () => undefined }),
    stream.watch({ prefix: '', onSummary: () => undefined, onState: () => undefined }),
  ];
  const end = (): void => ends.forEach((endWatch) => endWatch());
  setTimeout(end, TIMEOUT_MS);
  return end;
}
