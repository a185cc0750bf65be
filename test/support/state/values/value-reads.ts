import { ValueFile } from '#dist/state/values/value-file.js';

/** Counts the bytes that all state machines of this process read from value files, until it is disposed. */
export class ValueReads {
  bytes = 0;
  readonly #original = Object.getOwnPropertyDescriptor(ValueFile.prototype, 'read') as PropertyDescriptor;

  constructor() {
    const read = this.#original.value as ValueFile['read'];
    const count = (bytes: number): number => (this.bytes += bytes);
    ValueFile.prototype.read = function (reference) {
      count(reference.bytes);
      return read.call(this, reference);
    };
  }

  [Symbol.dispose](): void {
    Object.defineProperty(ValueFile.prototype, 'read', this.#original);
  }
}
