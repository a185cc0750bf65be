/** The serialized values of DUMP and RESTORE. */
import { textOf } from '../../../base/byte-strings.ts';
import type { Row } from '../../collections/read.ts';
import { Crc64 } from './crc64.ts';
import { CHECKSUM_BYTES, damaged, isKnownVersion } from './format.ts';
import { Input } from './input.ts';
import type { Outline, ValueSink, ValueType } from './items.ts';
import { Output, type OnProgress } from './output.ts';
import { encodingOf } from './value-reader.ts';
import { beginValue, typeCodeOf } from './value-writer.ts';

const FOOTER_BYTES = 2 + CHECKSUM_BYTES;

export function encodePayload(outline: Outline, rows: Iterable<Row>, onProgress?: OnProgress): string {
  const output = new Output(onProgress).byte(typeCodeOf(outline));
  const value = beginValue(output, outline);
  for (const row of rows) value.add(row);
  value.end?.();
  const bytes = output.integer(outline.version, 2).take();
  return textOf(bytes) + textOf(new Crc64().update(bytes).digest());
}

export interface Payload {
  readonly type: ValueType;
  /** Calls `onExpand` before it allocates bytes for decompression. Throws an `RdbError`, possibly after some rows. */
  read(sink: ValueSink, onExpand?: (bytes: number) => void): void;
}

/** Returns null if the version or the checksum is wrong. Throws an `RdbError` for an unknown type. */
export function decodePayload(bytes: Buffer): Payload | null {
  if (bytes.length < FOOTER_BYTES) return null;
  const version = bytes.readUInt16LE(bytes.length - FOOTER_BYTES);
  const checksum = new Crc64().update(bytes.subarray(0, -CHECKSUM_BYTES)).digest();
  if (!isKnownVersion(version) || !checksum.equals(bytes.subarray(-CHECKSUM_BYTES))) return null;
  const [type, read] = encodingOf(bytes.readUInt8(), version);
  return {
    type,
    read(sink, onExpand = () => undefined) {
      const input = new Input({ onExpand, onOversized: () => sink.skip('largeValue') });
      input.push(bytes.subarray(1, -FOOTER_BYTES));
      if (read(input, sink).next().done !== true || input.release().length > 0)
        damaged('the payload has the wrong length');
    },
  };
}
