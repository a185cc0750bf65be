/**
 * A small file from which a process learns where in the log its predecessor died, even of SIGKILL.
 *
 * The first `MARK_BYTES` hold the mark, which is overwritten in place: the index of the entry that is being applied, or in a
 * suspect entry, the position of the request. JSON follows. Both are padded with spaces, so a rewrite needs no disk space.
 * A death in an entry makes the entry suspect, and a death in a request of a suspect entry makes the request fatal.
 *
 * Failures to read or write the file are ignored, because they only delay a diagnosis.
 */
import fs from 'node:fs';
import { getHeapStatistics } from 'node:v8';
import { orNull } from '../base/or-null.ts';
import { PRIVATE_FILE } from '../base/private-files.ts';
import { entryIndexOf, isPosition, type RequestPosition } from './fatal-request.ts';
import { memoryLimitBytes } from './process-limits.ts';
import { programVersion } from './program-version.ts';

const MARK_BYTES = 64;
const FILE_BYTES_MIN = 4_096;
/** The reported memory of a virtual machine varies slightly. */
const MORE_MEMORY = 1.02;

const DIED = 'kills the process, probably for lack of memory';

interface Saved {
  readonly clusterId: string;
  readonly isRunning: boolean;
  readonly hasGivenUp: boolean;
  readonly program: string;
  readonly heapBytes: number;
  readonly memoryBytes: number;
  readonly suspectIndex: number;
  readonly fatal: readonly (readonly [RequestPosition, cause: string])[];
}

export class CrashRecord {
  /** Whether the last process ended without `close`, or left a suspicion that has not been cleared. */
  readonly isAfterCrash: boolean;
  /** Whether the last process stopped at a fatal request instead of executing it. */
  readonly isAfterGivingUp: boolean;
  /** Whether this process has another version or more memory than the last one. */
  readonly isImproved: boolean;
  /** The cause of each request that is known to be fatal. */
  readonly fatal: Map<RequestPosition, string>;
  #suspectIndex: number;
  readonly #own: Pick<Saved, 'clusterId' | 'program' | 'heapBytes' | 'memoryBytes'>;
  readonly #path: string;
  #file: number | null;
  #fileBytes: number;
  #hasGivenUp = false;

  /** Positions in the log of another cluster are discarded. */
  constructor(path: string, clusterId: string) {
    const memoryBytes = memoryLimitBytes();
    const heapBytes = getHeapStatistics().heap_size_limit;
    this.#own = { clusterId, program: programVersion, heapBytes, memoryBytes };
    const file = orNull(() => openOwnFile(path));
    this.#path = path;
    this.#file = file;
    const bytes = (file === null ? null : orNull(() => fs.readFileSync(file))) ?? Buffer.alloc(0);
    this.#fileBytes = Math.max(bytes.length, FILE_BYTES_MIN);
    const last = orNull(() => parse(bytes.toString('utf8', MARK_BYTES)));
    const known = last?.clusterId === clusterId ? last : null;
    this.fatal = new Map(known?.fatal);
    const mark = known?.isRunning === true ? bytes.toString('latin1', 0, MARK_BYTES).trim() : '';
    if (isPosition(mark)) this.fatal.set(mark, DIED);
    this.#suspectIndex = entryIndexOf(mark) || (known?.suspectIndex ?? 0);
    this.isAfterCrash = last?.isRunning === true || this.#suspectIndex > 0 || this.fatal.size > 0;
    this.isAfterGivingUp = known?.hasGivenUp === true;
    this.isImproved =
      known !== null &&
      (programVersion !== known.program ||
        heapBytes > MORE_MEMORY * known.heapBytes ||
        memoryBytes > MORE_MEMORY * known.memoryBytes);
    this.#save(true);
  }

  isSuspect(index: number): boolean {
    if (index === this.#suspectIndex) return true;
    for (const position of this.fatal.keys()) if (entryIndexOf(position) === index) return true;
    return false;
  }

  /** Takes one write to the page cache, which outlives the process. */
  mark(position: RequestPosition | number): void {
    this.#write(String(position).padEnd(MARK_BYTES));
  }

  blame(position: RequestPosition, cause: string): void {
    this.fatal.set(position, cause);
    this.#save(true);
  }

  /** Records that this process stops at a fatal request, so that the next one can try again. */
  giveUp(): void {
    this.#hasGivenUp = true;
    this.#save(true);
  }

  /** Clears the mark, and the requests that have now been applied. It syncs, so that a power failure cannot bring them back. */
  acquit(positions: readonly RequestPosition[]): void {
    for (const position of positions) this.fatal.delete(position);
    this.#save(true);
    const file = this.#file;
    if (file !== null && positions.length > 0) orNull(() => fs.fdatasyncSync(file));
  }

  /** Call this once the state is past all entries on which an earlier process can have died. */
  clear(): void {
    this.#suspectIndex = 0;
    this.acquit([...this.fatal.keys()]);
  }

  close(): void {
    this.#save(false);
    const file = this.#file;
    this.#file = null;
    if (file !== null) orNull(() => fs.closeSync(file));
  }

  /** Closes and removes the file. */
  discard(): void {
    const isOwn = this.#file !== null;
    this.close();
    if (isOwn) orNull(() => fs.unlinkSync(this.#path));
  }

  #save(isRunning: boolean): void {
    const state = { isRunning, hasGivenUp: this.#hasGivenUp, suspectIndex: this.#suspectIndex };
    const saved: Saved = { ...this.#own, ...state, fatal: [...this.fatal] };
    const text = ' '.repeat(MARK_BYTES) + JSON.stringify(saved);
    this.#fileBytes = Math.max(this.#fileBytes, Buffer.byteLength(text));
    this.#write(text + ' '.repeat(this.#fileBytes - Buffer.byteLength(text)));
  }

  #write(text: string): void {
    const file = this.#file;
    if (file !== null) orNull(() => fs.writeSync(file, text, 0));
  }
}

/** The file can be in a directory that all users can write to. */
function openOwnFile(path: string): number | null {
  const { O_RDWR, O_CREAT, O_NOFOLLOW } = fs.constants;
  const file = fs.openSync(path, O_RDWR | O_CREAT | O_NOFOLLOW, PRIVATE_FILE);
  const stats = fs.fstatSync(file);
  if (stats.isFile() && stats.nlink === 1 && stats.uid === (process.geteuid?.() ?? stats.uid)) return file;
  fs.closeSync(file);
  return null;
}

function parse(text: string): Saved | null {
  const saved = JSON.parse(text) as Saved;
  return saved.fatal.every(([position, cause]) => isPosition(position) && typeof cause === 'string')
    ? saved
    : null;
}
