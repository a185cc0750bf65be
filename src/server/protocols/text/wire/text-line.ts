import type { OnExceeded } from '../../../../api/wire/request-framer.ts';
import { packedBytesMax, packWord } from '../../../../api/wire/packed-word.ts';
import { exptimeSMax, type TextRequestLimits } from './text-requests.ts';

const SPACE = 0x20;
const TAB = 0x09;
const ZERO = 0x30;
const NINE = 0x39;
const DELETE = 0x7f;

/** One more than any command has, so that an extra field is detected. */
const fieldsMax = 7;

/** The start and end offsets of the current line's fields. They are valid only within one call of `read`. */
const fieldStarts = new Int32Array(fieldsMax);
const fieldEnds = new Int32Array(fieldsMax);

const startOf = (field: number): number => fieldStarts[field] ?? 0;
const endOf = (field: number): number => fieldEnds[field] ?? 0;

/** The layout of a command's line. Field positions count from the command itself. */
interface Command {
  readonly kind: 'get' | 'getm' | 'set' | 'cas' | 'delete' | 'auth';
  /** The number of fields, including the command and excluding `noreply`. */
  readonly fields: number;
  readonly takesNoreply: boolean;
  /** The positions of the numeric fields, or 0 if the command lacks one. */
  readonly exptimeAt: number;
  readonly versionAt: number;
  readonly numbytesAt: number;
}

export const commands: readonly Command[] = [
  { kind: 'get', fields: 2, takesNoreply: false, exptimeAt: 0, versionAt: 0, numbytesAt: 0 },
  { kind: 'getm', fields: 2, takesNoreply: false, exptimeAt: 0, versionAt: 0, numbytesAt: 0 },
  { kind: 'set', fields: 4, takesNoreply: true, exptimeAt: 2, versionAt: 0, numbytesAt: 3 },
  { kind: 'cas', fields: 5, takesNoreply: true, exptimeAt: 2, versionAt: 3, numbytesAt: 4 },
  { kind: 'delete', fields: 2, takesNoreply: true, exptimeAt: 0, versionAt: 0, numbytesAt: 0 },
  { kind: 'auth', fields: 3, takesNoreply: false, exptimeAt: 0, versionAt: 0, numbytesAt: 0 },
];

const commandsByWord = new Map<number, Command>(
  commands.map((command) => {
    const word = Buffer.from(command.kind, 'latin1');
    return [packWord(word, 0, word.length), command];
  }),
);

const noreplyWord = Buffer.from('noreply', 'latin1');

/** Splits a line at blanks, and returns the number of fields, capped at `fieldsMax`. */
function splitFields(bytes: Uint8Array, start: number, end: number): number {
  let count = 0;
  let at = start;
  while (count < fieldsMax) {
    while (at < end && isBlank(bytes[at])) at++;
    if (at === end) break;
    fieldStarts[count] = at;
    while (at < end && !isBlank(bytes[at])) at++;
    fieldEnds[count] = at;
    count++;
  }
  return count;
}

/**
 * Parses decimal digits, or returns −1 for anything else. A number above 2^53 − 1 is inexact, but stays above
 * that limit.
 */
function readNumber(bytes: Uint8Array, field: number): number {
  const end = endOf(field);
  let number = 0;
  for (let i = startOf(field); i < end; i++) {
    const byte = bytes[i] ?? 0;
    if (byte < ZERO || byte > NINE) return -1;
    number = number * 10 + (byte - ZERO);
  }
  return number;
}

function isBlank(byte: number | undefined): boolean {
  return byte === SPACE || byte === TAB;
}

function isNoreply(bytes: Uint8Array, start: number, end: number): boolean {
  if (end - start !== noreplyWord.length) return false;
  for (let i = 0; i < noreplyWord.length; i++) if (bytes[start + i] !== noreplyWord[i]) return false;
  return true;
}

function hasControlByte(bytes: Uint8Array, start: number, end: number): boolean {
  for (let i = start; i < end; i++) {
    const byte = bytes[i] ?? 0;
    if (byte < SPACE || byte === DELETE) return true;
  }
  return false;
}

/**
 * The result of parsing a line. A `refused` line is well formed but exceeds a limit, so the end of its value
 * is known. After a `malformed` line, the next line is the next request.
 */
export type LineVerdict = 'empty' | 'accepted' | 'refused' | 'malformed';

/**
 * Parses one command line. The result stays in this object's fields until the next line, so that parsing
 * allocates only the key.
 */
export class TextLine {
  kind: Command['kind'] = 'get';
  key = '';
  /** The credentials of `auth`. */
  user = '';
  password = '';
  exptimeS = 0;
  version = 0;
  /** Whether a value follows the line, and its announced length, which can be any number, even Infinity. */
  hasValue = false;
  valueBytes = 0;
  /** Also set for a refused or malformed line, if `noreply` was in the right position. */
  noreply = false;
  readonly #limits: TextRequestLimits;
  readonly #onExceeded: OnExceeded | undefined;

  constructor(limits: TextRequestLimits, onExceeded?: OnExceeded) {
    this.#limits = limits;
    this.#onExceeded = onExceeded;
  }

  /** Parses the line in `bytes` from `start` to `end`, which excludes the line ending. */
  read(bytes: Buffer, start: number, end: number): LineVerdict {
    this.noreply = false;
    const count = splitFields(bytes, start, end);
    if (count === 0) return 'empty';
    const command = commandsByWord.get(packWord(bytes, startOf(0), endOf(0)));
    if (command === undefined) return 'malformed';
    if (count !== command.fields) {
      if (count !== command.fields + 1 || !command.takesNoreply) return 'malformed';
      if (!isNoreply(bytes, startOf(command.fields), endOf(command.fields))) return 'malformed';
      this.noreply = true;
    }
    return this.#readFields(command, bytes);
  }

  #readFields(command: Command, bytes: Buffer): LineVerdict {
    this.kind = command.kind;
    this.hasValue = command.numbytesAt > 0;
    if (command.kind === 'auth') {
      this.user = bytes.toString('utf8', startOf(1), endOf(1));
      this.password = bytes.toString('utf8', startOf(2), endOf(2));
      return 'accepted';
    }
    const keyOk = this.#readKey(bytes);
    if (!this.hasValue) return keyOk ? 'accepted' : 'malformed';
    this.exptimeS = readNumber(bytes, command.exptimeAt);
    this.version = command.versionAt === 0 ? 0 : readNumber(bytes, command.versionAt);
    this.valueBytes = readNumber(bytes, command.numbytesAt);
    if (this.exptimeS < 0 || this.version < 0 || this.valueBytes < 0) return 'malformed';
    if (keyOk && this.valueBytes > this.#limits.valueBytesMax) this.#onExceeded?.('valueBytesMax', this.key);
    const within =
      this.exptimeS <= exptimeSMax &&
      this.version <= Number.MAX_SAFE_INTEGER &&
      this.valueBytes <= this.#limits.valueBytesMax;
    return keyOk && within ? 'accepted' : 'refused';
  }

  #readKey(bytes: Buffer): boolean {
    const start = startOf(1);
    const end = endOf(1);
    const isTooLong = end - start > this.#limits.keyBytesMax;
    if (isTooLong) this.#onExceeded?.('keyBytesMax', bytes.toString('latin1', start, end));
    if (isTooLong || hasControlByte(bytes, start, end)) return false;
    this.key = bytes.toString('latin1', start, end);
    return true;
  }
}

/**
 * True if a line of which only the start is known may be followed by a value. The input after it must then
 * not be parsed as commands.
 */
export function mayAnnounceValue(bytes: Uint8Array, start: number, end: number): boolean {
  let from = start;
  while (from < end && isBlank(bytes[from])) from++;
  let to = from;
  while (to < end && !isBlank(bytes[to])) to++;
  const wordIsCut = to === end && to - from < packedBytesMax;
  return wordIsCut || (commandsByWord.get(packWord(bytes, from, to))?.numbytesAt ?? 0) > 0;
}
