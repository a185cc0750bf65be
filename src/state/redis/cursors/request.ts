import { COST, costOfBytes, type Work } from '../work.ts';
import { fallbackOf, firstCursor, isOwnCursor, isShortCursor, parseCursor, restartsAfter } from './format.ts';
import { CURSOR_OVERHEAD_BYTES, cursorFields, type StoredCursors } from './stored.ts';

/** A script can return an earlier cursor, such as that of a page which it has not finished. It keeps this many. */
const PASSED_MAX = 64;

interface Scope {
  readonly state: { readonly cursors: StoredCursors };
  readonly work: Work;
  readonly user: string;
  readonly release: number;
}

/** The cursors that one request issues and uses. They are stored when it ends. Requires the feature `scriptCursors`. */
export class RequestCursors {
  readonly #scope: Scope;
  /** Positions by cursor, oldest first; see `PoolName`. */
  readonly #latest = new Map<string, string>();
  readonly #passed = new Map<string, string>();

  constructor(scope: Scope) {
    this.#scope = scope;
  }

  /** The position at which a scan continues. Returns the text itself if it is not a usable cursor. */
  positionOf(text: string): string {
    const cursor = isShortCursor(text) ? parseCursor(this.#scope.user, text) : null;
    return cursor === null ? text : (this.#find(text) ?? fallbackOf(cursor));
  }

  /** Returns the cursor for the position that a script's SCAN with the cursor `given` has reached. */
  issue(given: string, position: string): string {
    const { user, release, work } = this.#scope;
    const from = this.#find(given);
    if (from !== undefined) this.#hold(this.#passed, given, from);
    if (this.#passed.size > PASSED_MAX) this.#drop(this.#passed.keys().next().value as string);
    if (position === '0' || isOwnCursor(position, given)) return position;
    work.charge(COST.hash + costOfBytes(position.length));
    const restarts = restartsAfter(parseCursor(user, given), from === undefined);
    const isTaken = (first: number): boolean => (this.#find(String(first)) ?? position) !== position;
    const cursor = String(firstCursor(release, position, restarts, isTaken));
    this.#hold(this.#latest, cursor, position);
    return cursor;
  }

  /** The fields for `StoredCursors.keep`. */
  get fields(): string[] {
    const { user } = this.#scope;
    return [
      ...[...this.#passed].flatMap(([cursor, position]) => cursorFields(user, cursor, 'passed', position)),
      ...[...this.#latest].flatMap(([cursor, position]) => cursorFields(user, cursor, 'latest', position)),
    ];
  }

  /** True if all cursors are stored already, so that a read need not use the log. */
  get areStored(): boolean {
    const { state, user } = this.#scope;
    return [...this.#passed, ...this.#latest].every(
      ([cursor, position]) => state.cursors.positionOf(user, cursor) === position,
    );
  }

  #find(cursor: string): string | undefined {
    const { state, user } = this.#scope;
    return this.#latest.get(cursor) ?? this.#passed.get(cursor) ?? state.cursors.positionOf(user, cursor);
  }

  #hold(positions: Map<string, string>, cursor: string, position: string): void {
    this.#drop(cursor);
    this.#scope.work.memory.keep(CURSOR_OVERHEAD_BYTES + position.length);
    positions.set(cursor, position);
  }

  #drop(cursor: string): void {
    const position = this.#latest.get(cursor) ?? this.#passed.get(cursor);
    if (position === undefined) return;
    this.#scope.work.memory.keep(-CURSOR_OVERHEAD_BYTES - position.length);
    this.#latest.delete(cursor);
    this.#passed.delete(cursor);
  }
}
