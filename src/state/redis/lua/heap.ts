import { hash } from 'node:crypto';
import { textOf } from '../../../base/byte-strings.ts';
import { costOfBytes, costOfComparing } from '../work.ts';
import { MARKED_OFFSET, READ_ONLY_BIT } from './instrument.ts';
import { FUNCTION, isNodeArray, NIL, NUMBER, STRING } from './lua.ts';
import { memoryFault } from './sandbox.ts';
import { CLOSURE, NODE, PROTOTYPE, STRING_FIELDS, TABLE_FIELDS, UPVALUE, VALUE } from './structures.ts';

/** The costs of a read, and of describing an entry of a table. */
const WORK = { read: 2, entry: 80 } as const;
/** A longer string is described by its digest. */
const SHORT_BYTES_MAX = 64;

const SLOT_FIELDS = [TABLE_FIELDS.array, TABLE_FIELDS.arrayLength, TABLE_FIELDS.nodes];

/** A variable of a closure: the addresses of its value and, unless the function is native, of its name. */
interface Upvalue {
  readonly value: number;
  readonly name: number | null;
}

/** Reads Lua's objects from an image or from the running interpreter, without calling it. All arguments are addresses, which it does not trust. */
export class Heap {
  readonly #bytes: Uint8Array;
  readonly #view: DataView;
  readonly #start: number;
  readonly #spend: (work: number) => void;
  /** By the addresses of long strings, because many entries can refer to one: their digests, and the equal strings in another heap. */
  readonly #digests = new Map<number, string>();
  readonly #equals = new Map<number, number>();

  /** `start` is the address of the first byte. `spend` receives the work of each read. */
  constructor(bytes: Uint8Array, start: number, spend = (_work: number): void => undefined) {
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    this.#start = start;
    this.#spend = spend;
  }

  word(at: number): number {
    return this.#view.getInt32(this.#offsetOf(at, 4), true);
  }

  typeAt(value: number): number {
    return this.word(value + VALUE.type);
  }

  metatableOf(table: number): number {
    return this.word(table + TABLE_FIELDS.metatable);
  }

  isReadOnly(table: number): boolean {
    return (this.#byte(table + MARKED_OFFSET) & READ_ONLY_BIT) !== 0;
  }

  bytesOf(string: number): Uint8Array {
    const length = this.word(string + STRING_FIELDS.length);
    const offset = this.#offsetOf(string + STRING_FIELDS.text, length);
    return this.#bytes.subarray(offset, offset + length);
  }

  upvaluesOf(closure: number): Upvalue[] {
    const length = this.#byte(closure + CLOSURE.upvalueCount);
    if (this.#byte(closure + CLOSURE.isNative) !== 0)
      return Array.from({ length }, (_, at) => ({
        value: closure + CLOSURE.nativeUpvalues + at * VALUE.bytes,
        name: null,
      }));
    const names = this.word(this.word(closure + CLOSURE.prototype) + PROTOTYPE.upvalueNames);
    return Array.from({ length }, (_, at) => ({
      value: this.word(this.word(closure + CLOSURE.upvalues + 4 * at) + UPVALUE.value),
      name: this.word(names + 4 * at),
    }));
  }

  /** Whether another heap has the same value at this address. Tables are compared by their addresses only. */
  hasSameValueAs(other: Heap, value: number): boolean {
    const type = this.typeAt(value);
    if (type !== other.typeAt(value)) return false;
    if (type === NIL) return true;
    const [object, otherObject] = [this.word(value), other.word(value)];
    if (type === STRING) return this.#hasSameStringAs(other, object, otherObject);
    return object === otherObject && this.#detailOf(value) === other.#detailOf(value);
  }

  /** Names a part of the table at this address that differs in another heap, if there is one. */
  changedPartOf(table: number, other: Heap): string | undefined {
    if (this.metatableOf(table) !== other.metatableOf(table)) return 'a metatable';
    const hasSameSlots =
      SLOT_FIELDS.every((field) => this.word(table + field) === other.word(table + field)) &&
      this.#nodeCountOf(table) === other.#nodeCountOf(table);
    if (hasSameSlots && this.everyValueOf(table, (value) => this.hasSameValueAs(other, value)))
      return undefined;
    // Adding a key can move all entries, even if the key is removed again.
    const [entries, others] = [this.#entriesOf(table), other.#entriesOf(table)];
    const key = [...entries.keys(), ...others.keys()].find((key) => entries.get(key) !== others.get(key));
    if (key === undefined) return undefined;
    return key.startsWith('#') ? 'a field' : `the field ${key}`;
  }

  /** Visits the keys and values of a table, including its unused slots, until `visit` returns false. */
  everyValueOf(table: number, visit: (value: number) => boolean): boolean {
    return this.#everySlotOf(
      table,
      (value, key) => visit(value) && (key === null || this.typeAt(value) === NIL || visit(key)),
    );
  }

  /** Whether `test` accepts one of the ranges of memory that a table consists of. */
  somePartOf(table: number, test: (at: number, bytes: number) => boolean): boolean {
    const length = this.word(table + TABLE_FIELDS.arrayLength);
    const count = this.#nodeCountOf(table);
    return (
      test(table, TABLE_FIELDS.bytes) ||
      (length > 0 && test(this.word(table + TABLE_FIELDS.array), length * VALUE.bytes)) ||
      (count > 0 && test(this.word(table + TABLE_FIELDS.nodes), count * NODE.bytes))
    );
  }

  /** The collector can give a string's address to another string, and an equal string a new address. */
  #hasSameStringAs(other: Heap, string: number, otherString: number): boolean {
    if (this.#equals.get(string) === otherString) return true;
    const bytes = this.bytesOf(string);
    this.#spend(costOfComparing(bytes.length));
    const isSame = Buffer.compare(bytes, other.bytesOf(otherString)) === 0;
    if (isSame && bytes.length > SHORT_BYTES_MAX) this.#equals.set(string, otherString);
    return isSame;
  }

  /** Describes the keys and values of a table, regardless of where the table stores them. */
  #entriesOf(table: number): Map<string, string> {
    const entries = new Map<string, string>();
    let position = 0;
    this.#everySlotOf(table, (value, key) => {
      this.#spend(WORK.entry);
      position++;
      if (this.typeAt(value) !== NIL)
        entries.set(key === null ? String(position) : this.#describe(key), this.#describe(value));
      return true;
    });
    return entries;
  }

  /** Equal values have equal descriptions. One that would mean nothing to a user starts with `#`. */
  #describe(value: number): string {
    const [type, object] = [this.typeAt(value), this.word(value)];
    if (type === NUMBER) {
      const number = this.#view.getFloat64(this.#offsetOf(value, 8), true);
      return Object.is(number, -0) ? '-0' : String(number);
    }
    if (type !== STRING) return `#${type}:${object}:${this.#detailOf(value)}`;
    const bytes = this.bytesOf(object);
    if (bytes.length <= SHORT_BYTES_MAX) return `'${textOf(bytes)}'`;
    return this.#digests.getOrInsertComputed(object, () => {
      this.#spend(costOfBytes(bytes.length));
      return `#${hash('sha256', bytes)}`;
    });
  }

  /** Visits the array part, whose slots have no key, and then the nodes. */
  #everySlotOf(table: number, visit: (value: number, key: number | null) => boolean): boolean {
    const array = this.word(table + TABLE_FIELDS.array);
    const length = this.word(table + TABLE_FIELDS.arrayLength);
    for (let at = 0; at < length; at++) if (!visit(array + at * VALUE.bytes, null)) return false;
    const nodes = this.word(table + TABLE_FIELDS.nodes);
    const end = nodes + this.#nodeCountOf(table) * NODE.bytes;
    for (let node = nodes; node < end; node += NODE.bytes) if (!visit(node, node + NODE.key)) return false;
    return true;
  }

  #nodeCountOf(table: number): number {
    return isNodeArray(this.word(table + TABLE_FIELDS.nodes))
      ? 1 << this.#byte(table + TABLE_FIELDS.nodeBits)
      : 0;
  }

  /** The second half of a number. For a function, this distinguishes it from a later one at the same address. */
  #detailOf(value: number): number {
    const type = this.typeAt(value);
    if (type === NUMBER) return this.word(value + 4);
    if (type !== FUNCTION) return 0;
    const object = this.word(value);
    let detail = this.word(object + CLOSURE.prototype);
    const count = this.#byte(object + CLOSURE.isNative) === 0 ? this.#byte(object + CLOSURE.upvalueCount) : 0;
    for (let at = 0; at < count; at++)
      detail = (Math.imul(detail, 31) + this.word(object + CLOSURE.upvalues + 4 * at)) | 0;
    return detail;
  }

  #byte(at: number): number {
    return this.#view.getUint8(this.#offsetOf(at, 1));
  }

  #offsetOf(at: number, bytes: number): number {
    const offset = at - this.#start;
    this.#spend(WORK.read);
    if (offset < 0 || bytes < 0 || offset + bytes > this.#view.byteLength) throw memoryFault();
    return offset;
  }
}
