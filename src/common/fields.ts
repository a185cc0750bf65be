import { protocolError } from './errors.ts';

/**
 * Reads and validates the fields of a received array in order. Every method throws `PROTOCOL` if the next
 * field is missing or invalid.
 */
export class Fields {
  readonly #values: readonly unknown[];
  protected readonly what: string;
  #at = 0;

  /** `what` names the array in errors. */
  constructor(value: unknown, what: string) {
    if (!Array.isArray(value)) throw protocolError(`${what}: not an array`);
    this.#values = value;
    this.what = what;
  }

  /** An integer from 0 to 2^53 − 1. */
  uint(): number {
    const value = this.#next();
    if (!Number.isSafeInteger(value) || (value as number) < 0) this.fail('not an unsigned integer');
    return value as number;
  }

  bool(): boolean {
    const value = this.#next();
    if (typeof value !== 'boolean') this.fail('not a boolean');
    return value;
  }

  /** Aliases the received bytes. */
  bytes(): Uint8Array {
    const value = this.#next();
    if (!(value instanceof Uint8Array)) this.fail('not bytes');
    return value;
  }

  /** Reads exactly `length` bytes. */
  bytesOf(length: number): Uint8Array {
    const value = this.bytes();
    if (value.length !== length) this.fail(`not ${length} bytes`);
    return value;
  }

  text(charsMax: number): string {
    const value = this.#next();
    if (typeof value !== 'string' || value.length > charsMax) this.fail('not a string, or too long');
    return value;
  }

  /** Reads a lowercase hexadecimal string with one of the given lengths. */
  hex(...lengths: readonly number[]): string {
    const value = this.text(Math.max(...lengths));
    if (!lengths.includes(value.length) || !/^[0-9a-f]*$/.test(value)) this.fail('not hexadecimal digits');
    return value;
  }

  /** Reads one of the choices, encoded as its index. */
  choice<T>(choices: readonly T[]): T {
    const value = choices[this.uint()];
    if (value === undefined) this.fail('not one of the choices');
    return value;
  }

  /** Returns null if the next field is nil, and otherwise the result of `read`. */
  optional<T>(read: () => T): T | null {
    if (this.#values[this.#at] !== null) return read();
    this.#at++;
    return null;
  }

  get isAtText(): boolean {
    return typeof this.#values[this.#at] === 'string';
  }

  /** Whether any fields remain. */
  get hasMore(): boolean {
    return this.#at < this.#values.length;
  }

  list(): readonly unknown[] {
    const value = this.#next();
    if (!Array.isArray(value)) this.fail('not a list');
    return value as unknown[];
  }

  /** Throws if any fields remain. Call this last. */
  end(): void {
    if (this.#at !== this.#values.length) throw protocolError(`${this.what}: too many fields`);
  }

  #next(): unknown {
    if (this.#at === this.#values.length) throw protocolError(`${this.what}: too few fields`);
    return this.#values[this.#at++];
  }

  protected fail(fault: string): never {
    throw protocolError(`${this.what}: field ${this.#at - 1} is ${fault}`);
  }
}
