/**
 * The JSON encoding of etcd's gateway: fields by their protobuf names, 64-bit numbers as strings, bytes in
 * base64, and default values omitted.
 */
import { bufferOf } from '../../../../base/buffer-of.ts';
import { describe } from '../../../../common/describe.ts';
import { parseJson } from '../../../../common/json.ts';
import { isEnum, messageIn, saturated, type Draft, type Message, type MessageField } from './message.ts';

/** An invalid request. Its message is sent to the client. */
export class JsonFault extends Error {}

type Fields = Readonly<Record<string, unknown>>;

export function toJson<T>(message: Message<T>, value: Draft<T>): Fields {
  const json: Record<string, unknown> = {};
  for (const field of message.fields) {
    const held = (value as Fields)[field.name];
    if (field.isRepeated) {
      const items = (held ?? []) as readonly unknown[];
      if (items.length > 0) json[field.name] = items.map((item) => written(field, item));
    } else if (held !== undefined && !isUsual(field, held)) json[field.name] = written(field, held);
  }
  return json;
}

function isUsual(field: MessageField, value: unknown): boolean {
  const { kind } = field;
  if (kind === 'bytes') return (value as Uint8Array).length === 0;
  if (typeof kind === 'string') return value === '' || value === 0 || value === 0n || value === false;
  return isEnum(kind) && value === kind.names[0];
}

function written(field: MessageField, value: unknown): unknown {
  const message = messageIn(field);
  if (message !== null) return toJson(message, value as Fields);
  switch (field.kind) {
    case 'bytes':
      return (
        typeof value === 'string' ? Buffer.from(value, 'latin1') : bufferOf(value as Uint8Array)
      ).toString('base64');
    case 'int64':
    case 'uint64':
    case 'id':
      return String(value);
    default:
      return value;
  }
}

/** Parses a request. Throws a `JsonFault` or a `SyntaxError`. Ignores unknown fields, as etcd does. */
export const fromJson = <T>(message: Message<T>, text: string): T =>
  messageOf(message, parseJson(MAY_HAVE_LONG_INTEGER.test(text) ? wrapLongIntegers(text) : text));

/** `JSON.parse` rounds integers above 2^53, which have at least 16 digits. */
const MAY_HAVE_LONG_INTEGER = /[:,[]\s*-?\d{16}/;
/** Matches strings too, to skip the digits in them. An unterminated string matches, so that the scan stays linear. */
const STRING_OR_NUMBER = /"[^"\\]*(?:\\[^]?[^"\\]*)*"?|[-\d][-+.\deE]*/g;
/** The only member of the object that replaces a long integer. It is no field's name. */
const DIGITS = '#';

const wrapLongIntegers = (text: string): string =>
  text.replace(STRING_OR_NUMBER, (token) =>
    /^-?[1-9]\d{15,}$/.test(token) ? `{"${DIGITS}":"${token}"}` : token,
  );

/** Returns the digits of a long integer, and any other value unchanged. */
const unwrapped = (json: unknown): unknown => (json as Fields | null)?.[DIGITS] ?? json;

/** Recurses as deep as the value, which `parseJson` limits. */
function messageOf<T>(message: Message<T>, json: unknown): T {
  if (typeof json !== 'object' || json === null || Array.isArray(json) || DIGITS in json)
    throw new JsonFault(`${message.name} must be an object`);
  const value: Record<string, unknown> = { ...message.empty };
  const given = json as Fields;
  for (const field of message.fields) {
    const { name, isRepeated } = field;
    const said = given[name] ?? given[camelCase(name)];
    if (said === undefined || said === null) continue;
    if (!isRepeated) value[name] = readAs(field, said);
    else if (Array.isArray(said)) value[name] = said.map((item) => readAs(field, item));
    else throw new JsonFault(`${name} must be an array`);
  }
  return value as T;
}

const camelCase = (name: string): string =>
  name.replace(/_(\w)/g, (_all, letter: string) => letter.toUpperCase());

function readAs(field: MessageField, json: unknown): unknown {
  const { kind } = field;
  const message = messageIn(field);
  if (message !== null) return messageOf(message, json);
  const value =
    typeof kind === 'string' ? scalarOf(kind, json) : isEnum(kind) ? choiceOf(kind.names, json) : undefined;
  if (value !== undefined) return value;
  const what = typeof kind === 'string' ? kind : 'enum';
  throw new JsonFault(`invalid value for ${what} field ${field.name}: ${describe(unwrapped(json))}`);
}

const choiceOf = (names: readonly string[], json: unknown): string | undefined =>
  typeof json === 'number' ? names[json] : names.find((name) => name === json);

/** Returns undefined if the value is not valid for this kind. */
function scalarOf(kind: string, json: unknown): unknown {
  switch (kind) {
    case 'string':
      return typeof json === 'string' ? json : undefined;
    case 'bool':
      return typeof json === 'boolean' ? json : undefined;
    case 'bytes':
      // Accept both base64 alphabets, with or without padding.
      return typeof json === 'string' && /^[\w+/-]*={0,2}$/.test(json)
        ? Buffer.from(json, 'base64')
        : undefined;
    default:
      return numberOf(kind, unwrapped(json));
  }
}

function numberOf(kind: string, json: unknown): number | bigint | undefined {
  const text = typeof json === 'string' ? json : Number.isSafeInteger(json) ? String(json) : '';
  if (!/^-?\d{1,20}$/.test(text)) return undefined;
  const exact = BigInt(text);
  if (kind === 'uint64' || kind === 'uint32')
    return BigInt.asUintN(64, exact) === exact ? Number(exact) : undefined;
  if (BigInt.asIntN(64, exact) !== exact) return undefined;
  return kind === 'id' ? exact : saturated(Number(exact));
}
