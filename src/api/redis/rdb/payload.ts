/** The serialized values of DUMP and RESTORE, and the libraries of FUNCTION DUMP and FUNCTION RESTORE. */
import { textOf } from '../../../base/byte-strings.ts';
import type { Row } from '../../collections/read.ts';
import { Crc64 } from './crc64.ts';
import { CHECKSUM_BYTES, damaged, isKnownVersion, OPCODE, VERSION } from './format.ts';
import { Input } from './input.ts';
import type { Outline, ValueSink, ValueType } from './items.ts';
import { Output, type OnProgress } from './output.ts';
import type { ListpackForm } from './packed.ts';
import { encodingOf } from './value-reader.ts';
import { beginValue, typeCodeOf } from './value-writer.ts';

const FOOTER_BYTES = 2 + CHECKSUM_BYTES;

export function encodePayload(
  outline: Outline,
  rows: Iterable<Row>,
  onProgress?: OnProgress,
  form?: ListpackForm,
): string {
  const output = new Output(onProgress).byte(typeCodeOf(outline));
  if (form !== undefined) output.listpackForm = form;
  const value = beginValue(output, outline);
  for (const row of rows) value.add(row);
  value.end?.();
  return withFooter(output, outline.version);
}

function withFooter(output: Output, version: number): string {
  const bytes = output.integer(version, 2).take();
  return textOf(bytes) + textOf(new Crc64().update(bytes).digest());
}

/** Returns null if the version or the checksum is wrong. */
function versionOf(bytes: Buffer): number | null {
  if (bytes.length < FOOTER_BYTES) return null;
  const version = bytes.readUInt16LE(bytes.length - FOOTER_BYTES);
  const checksum = new Crc64().update(bytes.subarray(0, -CHECKSUM_BYTES)).digest();
  return isKnownVersion(version) && checksum.equals(bytes.subarray(-CHECKSUM_BYTES)) ? version : null;
}

export function encodeLibraries(codes: readonly string[]): string {
  const output = new Output();
  for (const code of codes) output.byte(OPCODE.functions).string(code);
  return withFooter(output, VERSION.functions);
}

/** Passes the code of each library to `add`. Returns false if the version or the checksum is wrong. See also `Payload.read`. */
export function decodeLibraries(
  bytes: Buffer,
  add: (code: string) => void,
  onExpand: (bytes: number) => void,
): boolean {
  if (versionOf(bytes) === null) return false;
  const input = new Input({ onExpand, onOversized: () => damaged('a library is too large') });
  input.push(bytes.subarray(0, -FOOTER_BYTES));
  while (input.release().length > 0) {
    if (input.byte().next().value !== OPCODE.functions) damaged('given type is not a function');
    add(input.string().next().value ?? damaged('Failed loading library payload'));
  }
  return true;
}

export interface Payload {
  readonly type: ValueType;
  /** Calls `onExpand` before it allocates bytes for decompression. Throws an `RdbError`, possibly after some rows. */
  read(sink: ValueSink, onExpand?: (bytes: number) => void): void;
}

/** Returns null if the version or the checksum is wrong. Throws an `RdbError` for an unknown type. */
export function decodePayload(bytes: Buffer): Payload | null {
  const version = versionOf(bytes);
  if (version === null) return null;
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
