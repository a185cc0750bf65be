import type { Text } from '../text.ts';

/** Interns values as IDs, so that states compare and hash as numbers. ID 0 means no value. */
export class ValueTable {
  readonly #ids = new Map<Text, number>();
  readonly #texts: Text[] = [''];

  /** The number of IDs, including 0. */
  get size(): number {
    return this.#texts.length;
  }

  idOf(text: Text): number {
    let id = this.#ids.get(text);
    if (id === undefined) {
      id = this.#texts.length;
      this.#texts.push(text);
      this.#ids.set(text, id);
    }
    return id;
  }

  /** Returns the value with the nonzero ID `id`. */
  textOf(id: number): Text {
    return this.#texts[id] as Text;
  }
}

/**
 * Counts the remaining reads and writes of each value. A value with reads left but no writes left must be the
 * current one.
 */
export class ValueCounts {
  readonly #reads: Int32Array;
  readonly #writes: Int32Array;
  /** The number of remaining reads of values that have no writes left. */
  #stranded = 0;

  constructor(size: number) {
    this.#reads = new Int32Array(size);
    this.#writes = new Int32Array(size);
  }

  readsOf(value: number): number {
    return this.#reads[value] as number;
  }

  addRead(value: number): void {
    this.#reads[value] = this.readsOf(value) + 1;
    if (this.#writes[value] === 0) this.#stranded++;
  }

  removeRead(value: number): void {
    this.#reads[value] = this.readsOf(value) - 1;
    if (this.#writes[value] === 0) this.#stranded--;
  }

  addWrite(value: number): void {
    if (this.#writes[value] === 0) this.#stranded -= this.readsOf(value);
    this.#writes[value] = (this.#writes[value] as number) + 1;
  }

  removeWrite(value: number): void {
    this.#writes[value] = (this.#writes[value] as number) - 1;
    if (this.#writes[value] === 0) this.#stranded += this.readsOf(value);
  }

  /** Whether a read remains that neither the current value nor any remaining write can satisfy. */
  isHopeless(present: number): boolean {
    return this.#stranded > (this.#writes[present] === 0 ? this.readsOf(present) : 0);
  }
}
