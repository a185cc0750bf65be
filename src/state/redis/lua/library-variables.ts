/**
 * Detects that a function has changed a local variable of its library, or a table in one. Redis would keep the change, but here the next
 * call starts from the library's image again, and so would compute something else.
 */
import { layout, MARKED_OFFSET, READ_ONLY_BIT } from './instrument.ts';
import { FUNCTION, NIL, NUMBER, TABLE, type Lua } from './lua.ts';
import { memoryFault, type Image } from './sandbox.ts';
import { CLOSURE, NODE, PROTOTYPE, STRING_FIELDS, TABLE_FIELDS, UPVALUE, VALUE } from './structures.ts';

const NAME_BYTES_MAX = 64;
/** Stands for the name of a native function's variable. Only an iterator of `gmatch` changes one. */
const NO_NAME = 0;
/** Objects are aligned to 2 ** this many bytes. */
const ALIGNMENT_BITS = 3;

const COMPARED_FIELDS = [
  TABLE_FIELDS.metatable,
  TABLE_FIELDS.array,
  TABLE_FIELDS.arrayLength,
  TABLE_FIELDS.nodes,
];

/** Pairs of addresses: of a value or a table, and of the name of the first variable that leads to it. */
type Named = number[];

export class LibraryVariables {
  readonly #heap: Int32Array;
  readonly #values: Named = [];
  readonly #tables: Named = [];

  /** Follows the references from `callbacks`, the address of the table of the library's functions. */
  constructor({ heap }: Image, callbacks: number) {
    this.#heap = new Int32Array(heap.buffer, heap.byteOffset, heap.length >> 2);
    const seen = new Uint8Array(heap.length >> ALIGNMENT_BITS);
    const isNew = (object: number): boolean => {
      const index = (object - layout.heap) >> ALIGNMENT_BITS;
      return seen[index] === 0 && (seen[index] = 1) === 1;
    };
    // In a damaged heap, tables can share their values.
    let valuesLeft = heap.length / VALUE.bytes;
    let name = NO_NAME;
    const addTable = (table: number): void => {
      if (isNew(table) && (this.#byte(table + MARKED_OFFSET) & READ_ONLY_BIT) === 0)
        this.#tables.push(table, name);
    };
    const follow = (value: number): boolean => {
      if (--valuesLeft < 0) throw memoryFault();
      const [type, object] = [this.#word(value + VALUE.type), this.#word(value)];
      if (type === TABLE) addTable(object);
      else if (type === FUNCTION && isNew(object)) this.#addVariablesOf(object, isNew);
      return true;
    };
    this.#everyValueOf(callbacks, follow);
    for (let value = 0, table = 0; value < this.#values.length; value += 2) {
      name = this.#values[value + 1] as number;
      follow(this.#values[value] as number);
      for (; table < this.#tables.length; table += 2) {
        addTable(this.#word((this.#tables[table] as number) + TABLE_FIELDS.metatable));
        this.#everyValueOf(this.#tables[table] as number, follow);
      }
    }
  }

  /** The name of a variable that differs from the image after a run, if there is one. */
  changedIn(lua: Lua): string | undefined {
    const isSameWord = (at: number): boolean => lua.word(at) === this.#word(at);
    const isSameValue = (at: number): boolean => {
      const type = this.#word(at + VALUE.type);
      return (
        lua.word(at + VALUE.type) === type &&
        (type === NIL || (isSameWord(at) && (type !== NUMBER || isSameWord(at + 4))))
      );
    };
    const isSameTable = (table: number): boolean =>
      COMPARED_FIELDS.every((field) => isSameWord(table + field)) && this.#everyValueOf(table, isSameValue);
    return this.#firstChanged(this.#values, isSameValue) ?? this.#firstChanged(this.#tables, isSameTable);
  }

  #firstChanged(named: Named, isSame: (at: number) => boolean): string | undefined {
    for (let at = 0; at < named.length; at += 2)
      if (!isSame(named[at] as number)) return this.#nameAt(named[at + 1] as number);
    return undefined;
  }

  /** Visits the addresses of a table's keys and values in the image, until `visit` returns false. */
  #everyValueOf(table: number, visit: (value: number) => boolean): boolean {
    const array = this.#word(table + TABLE_FIELDS.array);
    const length = this.#word(table + TABLE_FIELDS.arrayLength);
    for (let at = 0; at < length; at++) if (!visit(array + at * VALUE.bytes)) return false;
    const nodes = this.#word(table + TABLE_FIELDS.nodes);
    // See `Lua.hasNodes`.
    const count = nodes < layout.heap ? 0 : 2 ** this.#byte(table + TABLE_FIELDS.nodeBits);
    for (let node = nodes; node < nodes + count * NODE.bytes; node += NODE.bytes)
      if (!visit(node) || (this.#word(node + VALUE.type) !== NIL && !visit(node + NODE.key))) return false;
    return true;
  }

  #addVariablesOf(closure: number, isNew: (object: number) => boolean): void {
    const count = this.#byte(closure + CLOSURE.upvalueCount);
    if (this.#byte(closure + CLOSURE.isNative) !== 0) {
      for (let at = 0; at < count; at++)
        this.#values.push(closure + CLOSURE.nativeUpvalues + at * VALUE.bytes, NO_NAME);
      return;
    }
    const names = this.#word(this.#word(closure + CLOSURE.prototype) + PROTOTYPE.upvalueNames);
    for (let at = 0; at < count; at++) {
      const upvalue = this.#word(closure + CLOSURE.upvalues + 4 * at);
      if (isNew(upvalue)) this.#values.push(this.#word(upvalue + UPVALUE.value), this.#word(names + 4 * at));
    }
  }

  #nameAt(name: number): string {
    if (name === NO_NAME) return '(an iterator)';
    const length = Math.min(this.#word(name + STRING_FIELDS.length), NAME_BYTES_MAX);
    return String.fromCharCode(
      ...Array.from({ length }, (_, at) => this.#byte(name + STRING_FIELDS.text + at)),
    );
  }

  #word(at: number): number {
    const word = this.#heap[(at - layout.heap) >> 2];
    if (word === undefined) throw memoryFault();
    return word;
  }

  #byte(at: number): number {
    return (this.#word(at) >>> (8 * (at & 3))) & 0xff;
  }
}
