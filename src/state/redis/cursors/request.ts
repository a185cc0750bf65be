import type { Permissions } from '../../access/permissions.ts';
import { COST, costOfBytes, type Work } from '../work.ts';
import { fallbackOf, firstCursor, isOwnCursor, isShortCursor, parseCursor, restartsAfter } from './format.ts';
import { bytesOfPoint, cursorFields, storable, type ScanPoint, type StoredCursors } from './stored.ts';

/** A script can return an earlier cursor, such as that of a page which it has not finished. It keeps this many. */
const PASSED_MAX = 64;

interface Scope {
  readonly state: { readonly cursors: StoredCursors };
  readonly work: Work;
  readonly user: string;
  readonly permissions: Permissions | null;
}

/** The cursors that one request issues and uses. The newest are stored when it ends. */
export class RequestCursors {
  readonly #scope: Scope;
  /** By cursor, oldest first; see `PoolName`. */
  readonly #latest = new Map<string, ScanPoint>();
  readonly #passed = new Map<string, ScanPoint>();

  constructor(scope: Scope) {
    this.#scope = scope;
  }

  /** The position at which a scan continues. Returns the text itself if it is not a usable cursor. */
  positionOf(text: string): string {
    const cursor = isShortCursor(text) ? parseCursor(this.#scope.user, text) : null;
    return cursor === null ? text : (this.#find(text)?.position ?? fallbackOf(cursor));
  }

  /** Returns the cursor for the position that a script's SCAN with the cursor `given` has reached. */
  issue(given: string, position: string, database: number): string {
    const { user, work } = this.#scope;
    const from = this.#find(given);
    if (from !== undefined) this.#hold(this.#passed, given, from);
    if (this.#passed.size > PASSED_MAX) this.#drop(this.#passed.keys().next().value as string);
    if (position === '0' || isOwnCursor(position, given)) return position;
    work.charge(COST.hash + costOfBytes(position.length));
    const restarts = restartsAfter(parseCursor(user, given), from === undefined);
    const isTaken = (first: number): boolean =>
      (this.#find(String(first))?.position ?? position) !== position;
    const cursor = String(firstCursor(`${database} ${position}`, restarts, isTaken));
    this.#hold(this.#latest, cursor, { position, database });
    return cursor;
  }

  /** The fields for `StoredCursors.keep`. */
  get fields(): string[] {
    const { user } = this.#scope;
    return [
      ...cursorFields(user, 'passed', storable([...this.#passed])),
      ...cursorFields(user, 'latest', storable([...this.#latest])),
    ];
  }

  /** True if all cursors are stored already, so that a read need not use the log. */
  get areStored(): boolean {
    const { state, user, permissions } = this.#scope;
    return [...storable([...this.#passed]), ...storable([...this.#latest])].every(
      ([cursor, { position }]) => state.cursors.find(user, permissions, cursor)?.position === position,
    );
  }

  #find(cursor: string): ScanPoint | undefined {
    const { state, user, permissions } = this.#scope;
    return (
      this.#latest.get(cursor) ?? this.#passed.get(cursor) ?? state.cursors.find(user, permissions, cursor)
    );
  }

  #hold(points: Map<string, ScanPoint>, cursor: string, point: ScanPoint): void {
    this.#drop(cursor);
    this.#scope.work.memory.keep(bytesOfPoint(point));
    points.set(cursor, point);
  }

  #drop(cursor: string): void {
    const point = this.#latest.get(cursor) ?? this.#passed.get(cursor);
    if (point === undefined) return;
    this.#scope.work.memory.keep(-bytesOfPoint(point));
    this.#latest.delete(cursor);
    this.#passed.delete(cursor);
  }
}
