/**
 * The encoding of operations in the log and in client requests: [code, key, ...fields], with a null key for
 * operations without one. Trailing fields with their default value are omitted.
 */
import { bufferOf } from '../base/buffer-of.ts';
import { limits } from '../common/limits.ts';
import { checkPlain } from '../common/msgpack.ts';
import { decoded } from '../common/errors.ts';
import { decodeKey, encodeKey, isBytes, isUint } from './fields.ts';
import { rowOf, table, type AnyRow, type NamedField } from './operations.ts';
import { isKeyOp, type Op } from './ops.ts';

type Values = Record<string, unknown>;

export function encodeOp(op: Op): unknown[] {
  const { code, fields } = rowOf(op);
  const values = op as unknown as Readonly<Values>;
  const encoded: unknown[] = [code, isKeyOp(op) ? encodeKey(op.key) : null];
  let left = countOf(fields, values);
  for (const field of fields) {
    if (left-- === 0) break;
    const value = values[field.name];
    encoded.push(field.encode(value === undefined ? field.usual : value));
  }
  return encoded;
}

/** Returns the number of fields that must be written. */
function countOf(fields: readonly NamedField[], values: Readonly<Values>): number {
  let count = fields.length;
  for (; count > 0; count--) {
    const { name, usual } = fields[count - 1] as NamedField;
    const value = values[name];
    if (usual === undefined || (value !== undefined && value !== usual)) break;
  }
  return fields[count]?.isPaired === true ? count + 1 : count;
}

/** Maps operation codes to their rows in the table of operations. */
type Rows = ReadonlyMap<unknown, AnyRow>;

const logged: Rows = new Map(table.map((row) => [row.code, row]));

/** The types of operations that clients may send. Clients may use plain numbers where the log has bigints. */
const sent: Rows = new Map(
  table
    .filter(({ isPublic }) => isPublic)
    .map((row) => [row.code, { ...row, fields: row.fields.map(asSent) }]),
);

function asSent(field: NamedField): NamedField {
  if (field.kind === 'transaction')
    return {
      ...field,
      decode: (encoded) => (isBytes(encoded) && !isPlainTransaction(encoded) ? null : field.decode(encoded)),
    };
  if (field.kind !== 'number') return field;
  return { ...field, decode: (encoded) => field.decode(isUint(encoded) ? BigInt(encoded) : encoded) };
}

/**
 * The log decoder trusts its input, so a client's bytes are checked first. Each level of a nested transaction takes two
 * levels of MessagePack nesting.
 */
const isPlainTransaction = (bytes: Uint8Array): boolean =>
  decoded(() => checkPlain(bufferOf(bytes), 2 * limits.transactionDepthMax + 1)) === undefined;

/** Decodes an operation from the log. Returns null if it is malformed. */
export const decodeOp = (encoded: unknown): Op | null => decode(encoded, logged);

/** Decodes an operation from a client. Returns null if it is malformed or not public. */
export const decodeSentOp = (encoded: unknown): Op | null => decode(encoded, sent);

function decode(encoded: unknown, rows: Rows): Op | null {
  if (!Array.isArray(encoded)) return null;
  const row = rows.get(encoded[0]);
  if (row === undefined || encoded.length > row.fields.length + 2) return null;
  const values: Values = { op: row.name };
  if (row.hasKey) {
    const key = decodeKey(encoded[1]);
    if (key === null) return null;
    values['key'] = key;
  } else if (encoded[1] !== null) return null;
  let at = 2;
  for (const field of row.fields) {
    const value = at < encoded.length ? field.decode(encoded[at++]) : field.usual;
    if (value === undefined) return null;
    if (!field.isOptional || value !== field.usual) values[field.name] = value;
  }
  return values as unknown as Op;
}
