/**
 * The JSON encoding of etcd's gateway: fields by their protobuf names, 64-bit numbers as strings, bytes in
 * base64, and default values omitted.
 */
import { describe } from '../../../base/describe.ts';
import { isEnum, messageIn, type Draft, type Message, type MessageField } from './message.ts';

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
      return Buffer.from(value as Uint8Array).toString('base64');
    case 'int64':
    case 'uint64':
    case 'id':
      return String(value);
    default:
      return value;
  }
}

/** Throws a `JsonFault`. Ignores unknown fields, as etcd does. Recurses as deep as the value, which `parseJson` limits. */
export function fromJson<T>(message: Message<T>, json: unknown): T {
  if (typeof json !== 'object' || json === null || Array.isArray(json))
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
  if (message !== null) return fromJson(message, json);
  const value =
    typeof kind === 'string' ? scalarOf(kind, json) : isEnum(kind) ? choiceOf(kind.names, json) : undefined;
  if (value !== undefined) return value;
  const what = typeof kind === 'string' ? kind : 'enum';
  throw new JsonFault(`invalid value for ${what} field ${field.name}: ${describe(json)}`);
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
      return numberOf(kind, json);
  }
}

function numberOf(kind: string, json: unknown): number | bigint | undefined {
  // An unquoted number that is too large has already lost precision, so reject it.
  const text = typeof json === 'string' ? json : Number.isSafeInteger(json) ? String(json) : '';
  if (!/^-?\d{1,20}$/.test(text)) return undefined;
  if (kind === 'id') {
    const id = BigInt(text);
    return BigInt.asIntN(64, id) === id ? id : undefined;
  }
  const number = Number(text);
  return Number.isSafeInteger(number) && (kind === 'int64' || number >= 0) ? number : undefined;
}
