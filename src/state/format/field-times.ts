/**
 * The summary of the expiry times in a hash, which follows the `COLLECTION` header of its record. It lets the key space hide and index
 * the hash without reading a page. See docs/adr/0080-expiry-of-hash-fields.md.
 *
 *      0  time base   u8
 *      1  shiftMs     f64, little-endian like the others
 *      9  firstMs     f64
 *     17  lastMs      f64
 *     25  count       f64
 */
export interface FieldTimes<Base extends number = number> {
  /** The time base of all fields. */
  readonly base: Base;
  /** A stored time plus this is a time in that base, so all fields can move to another base or cluster without being rewritten. */
  readonly shiftMs: number;
  /** The lowest and the highest stored time. */
  readonly firstMs: number;
  readonly lastMs: number;
  /** The number of fields that have a time. */
  readonly count: number;
}

export const FIELD_TIMES_BYTES = 33;

const viewOf = (bytes: Uint8Array, at: number): DataView =>
  new DataView(bytes.buffer, bytes.byteOffset + at, FIELD_TIMES_BYTES);

export function readFieldTimes(bytes: Uint8Array, at: number): FieldTimes {
  const view = viewOf(bytes, at);
  return {
    base: view.getUint8(0),
    shiftMs: view.getFloat64(1, true),
    firstMs: view.getFloat64(9, true),
    lastMs: view.getFloat64(17, true),
    count: view.getFloat64(25, true),
  };
}

export function writeFieldTimes(bytes: Uint8Array, at: number, times: FieldTimes): void {
  const view = viewOf(bytes, at);
  view.setUint8(0, times.base);
  view.setFloat64(1, times.shiftMs, true);
  view.setFloat64(9, times.firstMs, true);
  view.setFloat64(17, times.lastMs, true);
  view.setFloat64(25, times.count, true);
}
