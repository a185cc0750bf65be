import { signal } from '@preact/signals';
import type { Change, StreamState, Summary } from '../changes/stream.ts';
import { watchChanges } from '../changes/watch-changes.ts';
import { hearPast } from './past-changes.ts';

/** Nobody reads further back. */
export const LINES_MAX = 500;

interface ShownChange extends Change {
  /** When it was made, or heard at once; null: before somebody listened, and longer ago than the cluster remembers. */
  readonly at: number | null;
}

/** In the place of changes that are not listed. */
interface Gap {
  readonly at: number;
  /** Where it stands among the changes. */
  readonly version: number;
  readonly unlisted: number;
  /** What their keys begin with. */
  readonly prefix: string;
}

export type Line = ShownChange | Gap;

export const isGap = (line: Line): line is Gap => 'unlisted' in line;

/** The last changes, the newest first. What was heard stays when the reader looks for other keys. */
export class Feed {
  readonly state = signal<StreamState>('waiting');
  /** Of which some changes are not listed; null: the last one was of all. */
  readonly excerpt = signal<Summary | null>(null);
  readonly isPaused = signal(false);
  /** Came during the pause. */
  readonly missed = signal(0);
  readonly #lines = signal<readonly Line[]>([]);
  #waiting: readonly Line[] = [];

  /** Goes on with the keys that begin so. Gives back what ends it. */
  watch(prefix: string): () => void {
    const ends = [
      watchChanges({
        prefix,
        tell: (summary) => this.#hear(prefix, summary),
        turn: (state) => (this.state.value = state),
      }),
      hearPast(prefix, ({ newest }) =>
        this.#show(newest.map((change) => ({ ...change, at: change.madeAt ?? null }))),
      ),
    ];
    return () => ends.forEach((end) => end());
  }

  /** About keys that begin so. */
  linesOf(prefix: string): readonly Line[] {
    return this.#lines.value.filter((line) =>
      isGap(line) ? line.prefix === prefix : line.type === 'flush' || line.key.startsWith(prefix),
    );
  }

  pause(): void {
    this.isPaused.value = true;
  }

  goOn(): void {
    this.isPaused.value = false;
    this.missed.value = 0;
    this.#show(this.#waiting);
    this.#waiting = [];
  }

  #hear(prefix: string, summary: Summary): void {
    const { at, count, newest } = summary;
    const lines: Line[] = newest.map((change) => ({ ...change, at }));
    const unlisted = count - newest.length;
    this.excerpt.value = unlisted > 0 ? summary : null;
    // Most of them were made before those that are listed.
    if (unlisted > 0) lines.push({ at, version: (newest[0]?.version ?? 0) - 0.5, unlisted, prefix });
    if (!this.isPaused.peek()) return this.#show(lines);
    this.#waiting = joined(this.#waiting, lines);
    this.missed.value += count;
  }

  #show(lines: readonly Line[]): void {
    this.#lines.value = joined(this.#lines.peek(), lines);
  }
}

/** Both, without what stands in both. */
function joined(known: readonly Line[], more: readonly Line[]): readonly Line[] {
  const versions = new Set(known.map(({ version }) => version));
  return [...known, ...more.filter(({ version }) => !versions.has(version))]
    .toSorted((a, b) => b.version - a.version)
    .slice(0, LINES_MAX);
}
