/**
 * Detects that a function has changed a local variable of its library, or a table in one. Redis would keep the change, but here the next
 * call starts from the library's image again, and so would compute something else.
 */
import { textOf } from '../../../base/byte-strings.ts';
import { Heap } from './heap.ts';
import { layout } from './instrument.ts';
import { FUNCTION, TABLE, type Lua } from './lua.ts';
import { memoryFault, type Image } from './sandbox.ts';
import { VALUE } from './structures.ts';

/** Stands for the name of a native function's variable. Only an iterator of `gmatch` changes one. */
const NO_NAME = 0;
const NAME_BYTES_MAX = 64;
/** Objects are aligned to 2 ** this many bytes. */
const ALIGNMENT_BITS = 3;

const nameIn = (heap: Heap, name: number): string =>
  name === NO_NAME ? 'an iterator' : `'${textOf(heap.bytesOf(name).subarray(0, NAME_BYTES_MAX))}'`;

export class LibraryVariables {
  readonly #heap: Uint8Array;
  /**
   * Pairs of addresses: of a value or, negated, of a table, and of the name of the first variable that leads there. Each comes after
   * what refers to it, so the comparison ends before it reaches an object that a function has freed.
   */
  readonly #checked: number[] = [];

  /** Follows the references from `callbacks`, the address of the table of the library's functions. */
  constructor({ heap }: Image, callbacks: number) {
    this.#heap = heap;
    const image = new Heap(heap, layout.heap);
    const checked = this.#checked;
    const seen = new Uint8Array(heap.length >> ALIGNMENT_BITS);
    const isNew = (object: number): boolean => {
      const index = (object - layout.heap) >> ALIGNMENT_BITS;
      return seen[index] === 0 && (seen[index] = 1) === 1;
    };
    // In a damaged heap, tables can share their values.
    let valuesLeft = heap.length / VALUE.bytes;
    let name = NO_NAME;
    const addTable = (table: number): void => {
      if (isNew(table) && !image.isReadOnly(table)) checked.push(-table, name);
    };
    const follow = (value: number): boolean => {
      if (--valuesLeft < 0) throw memoryFault();
      const [type, object] = [image.typeAt(value), image.word(value)];
      if (type === TABLE) addTable(object);
      else if (type === FUNCTION && isNew(object))
        for (const upvalue of image.upvaluesOf(object))
          if (isNew(upvalue.value)) checked.push(upvalue.value, upvalue.name ?? NO_NAME);
      return true;
    };
    image.everyValueOf(callbacks, follow);
    for (let at = 0; at < checked.length; at += 2) {
      const address = checked[at] as number;
      name = checked[at + 1] as number;
      if (address > 0) follow(address);
      else {
        addTable(image.metatableOf(-address));
        image.everyValueOf(-address, follow);
      }
    }
  }

  /** Names a variable that differs from the image after a run, if there is one, and the changed part of a table. */
  changedIn(lua: Lua): string | undefined {
    const spend = (work: number): void => lua.spend(work);
    const mayHaveChanged = (at: number, bytes: number): boolean => lua.mayHaveChanged(at, bytes);
    const [image, now] = [new Heap(this.#heap, layout.heap, spend), new Heap(lua.bytes, 0, spend)];
    const checked = this.#checked;
    for (let at = 0; at < checked.length; at += 2) {
      const address = checked[at] as number;
      const name = checked[at + 1] as number;
      if (address > 0) {
        if (!image.hasSameValueAs(now, address)) return nameIn(image, name);
      } else if (image.somePartOf(-address, mayHaveChanged)) {
        const part = image.changedPartOf(-address, now);
        if (part !== undefined) return `${part} of a table in ${nameIn(image, name)}`;
      }
    }
    return undefined;
  }
}
