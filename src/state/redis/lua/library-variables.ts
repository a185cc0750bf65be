/**
 * Detects that a function has changed a local variable of its library, or a table in one. Redis would keep the change, but here the next
 * call starts from the library's image again, and so would compute something else.
 */
import { Heap } from './heap.ts';
import { layout } from './instrument.ts';
import { FUNCTION, TABLE, type Lua } from './lua.ts';
import { memoryFault, type Image } from './sandbox.ts';
import { TABLE_FIELDS, VALUE } from './structures.ts';

/** Stands for the name of a native function's variable. Only an iterator of `gmatch` changes one. */
const NO_NAME = 0;
const NAME_BYTES_MAX = 64;
/** Objects are aligned to 2 ** this many bytes. */
const ALIGNMENT_BITS = 3;

/** The costs of finding that a table was not written to, of comparing a value in its place, and of listing an entry. */
const WORK = { table: 4, value: 4, entry: 100 } as const;

const LAYOUT_FIELDS = [TABLE_FIELDS.array, TABLE_FIELDS.arrayLength, TABLE_FIELDS.nodes];

/** Pairs of addresses: of a value or a table, and of the name of the first variable that leads to it. */
type Named = number[];

export class LibraryVariables {
  readonly #image: Heap;
  readonly #values: Named = [];
  readonly #tables: Named = [];

  /** Follows the references from `callbacks`, the address of the table of the library's functions. */
  constructor({ heap }: Image, callbacks: number) {
    const image = (this.#image = new Heap(heap, layout.heap));
    const seen = new Uint8Array(heap.length >> ALIGNMENT_BITS);
    const isNew = (object: number): boolean => {
      const index = (object - layout.heap) >> ALIGNMENT_BITS;
      return seen[index] === 0 && (seen[index] = 1) === 1;
    };
    // In a damaged heap, tables can share their values.
    let valuesLeft = heap.length / VALUE.bytes;
    let name = NO_NAME;
    const addTable = (table: number): void => {
      if (isNew(table) && !image.isReadOnly(table)) this.#tables.push(table, name);
    };
    const follow = (value: number): boolean => {
      if (--valuesLeft < 0) throw memoryFault();
      const [type, object] = [image.typeAt(value), image.word(value)];
      if (type === TABLE) addTable(object);
      else if (type === FUNCTION && isNew(object))
        for (const upvalue of image.upvaluesOf(object))
          if (isNew(upvalue.value)) this.#values.push(upvalue.value, upvalue.name ?? NO_NAME);
      return true;
    };
    image.everyValueOf(callbacks, follow);
    for (let value = 0, table = 0; value < this.#values.length; value += 2) {
      name = this.#values[value + 1] as number;
      follow(this.#values[value] as number);
      for (; table < this.#tables.length; table += 2) {
        addTable(image.metatableOf(this.#tables[table] as number));
        image.everyValueOf(this.#tables[table] as number, follow);
      }
    }
  }

  /** The name of a variable that differs from the image after a run, if there is one. */
  changedIn(lua: Lua): string | undefined {
    const [image, now] = [this.#image, new Heap(lua.bytes, 0)];
    const isSameValue = (at: number): boolean => {
      lua.spend(WORK.value);
      return image.hasSameValueAs(now, at);
    };
    const hasSameLayout = (table: number): boolean =>
      LAYOUT_FIELDS.every((field) => image.word(table + field) === now.word(table + field)) &&
      image.everyValueOf(table, isSameValue);
    // Adding a key can move all entries, even if the key is removed again.
    const hasSameEntries = (table: number): boolean => {
      const entries = image.entriesOf(table, () => lua.spend(WORK.entry));
      const others = now.entriesOf(table, () => lua.spend(WORK.entry));
      return entries.size === others.size && entries.isSubsetOf(others);
    };
    const isChanged = (at: number, bytes: number): boolean => lua.mayHaveChanged(at, bytes);
    const isSameTable = (table: number): boolean => {
      lua.spend(WORK.table);
      if (!image.somePartOf(table, isChanged)) return true;
      const hasSameMetatable = image.metatableOf(table) === now.metatableOf(table);
      return hasSameMetatable && (hasSameLayout(table) || hasSameEntries(table));
    };
    return this.#firstChanged(this.#values, isSameValue) ?? this.#firstChanged(this.#tables, isSameTable);
  }

  #firstChanged(named: Named, isSame: (at: number) => boolean): string | undefined {
    for (let at = 0; at < named.length; at += 2) {
      if (isSame(named[at] as number)) continue;
      const name = named[at + 1] as number;
      return name === NO_NAME ? '(an iterator)' : this.#image.textOf(name, NAME_BYTES_MAX);
    }
    return undefined;
  }
}
