import { BodyBuffer } from '../../../wire/body-buffer.ts';

const SPACE = 0x20;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const OPEN_OBJECT = 0x7b;
const CLOSE_OBJECT = 0x7d;

/** Splits a stream of JSON objects as it arrives. Looks at each byte once, and drops the white space between objects. */
export class JsonValues {
  /** The bytes received after the last complete object. */
  readonly rest = new BodyBuffer();
  #depth = 0;
  #isInString = false;
  #isEscaped = false;

  /** Returns the texts of the objects that this chunk completes. */
  read(chunk: Buffer): string[] {
    const complete: string[] = [];
    let start = 0;
    for (let at = 0; at < chunk.length; at++) {
      const byte = chunk[at] as number;
      if (this.#isEscaped) this.#isEscaped = false;
      else if (byte === QUOTE) this.#isInString = !this.#isInString;
      else if (this.#isInString) this.#isEscaped = byte === BACKSLASH;
      else if (byte === OPEN_OBJECT) this.#depth++;
      else if (byte === CLOSE_OBJECT && --this.#depth === 0) {
        this.rest.append(chunk.subarray(start, at + 1));
        complete.push(this.rest.take().toString());
        start = at + 1;
      } else if (byte <= SPACE && at === start && this.rest.length === 0) start++;
    }
    if (start < chunk.length) this.rest.append(chunk.subarray(start));
    return complete;
  }
}
