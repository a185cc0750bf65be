/**
 * The tester's own protobuf and JSON codecs. They share only the schema with the server, so that a bug in the server's codecs cannot
 * cancel itself out. Every integer is a bigint, bytes are Latin-1 strings, and decoded messages omit default values.
 */
import {
  isEnum,
  messageIn,
  type Message,
  type MessageField,
} from '#dist/server/protocols/etcd/wire/message.js';

export type Value = string | bigint | boolean | readonly Value[] | Fields;
export interface Fields {
  readonly [name: string]: Value | undefined;
}

export const isFields = (value: unknown): value is Fields =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** Typed accessors, which return the protobuf default for an absent field. */
export const int = (fields: Fields, name: string): bigint => (fields[name] ?? 0n) as bigint;
export const text = (fields: Fields, name: string): string => (fields[name] ?? '') as string;
export const child = (fields: Fields, name: string): Fields => (fields[name] ?? {}) as Fields;
export const children = (fields: Fields, name: string): readonly Fields[] => (fields[name] ?? []) as Fields[];
export const revisionIn = (response: Fields): bigint => int(child(response, 'header'), 'revision');

/** The values of a field: none, one, or the items of a list. */
export const itemsOf = (value: Value | undefined): readonly Value[] =>
  value === undefined ? [] : Array.isArray(value) ? (value as Value[]) : [value];

function varint(value: bigint): string {
  let bytes = '';
  let rest = BigInt.asUintN(64, value);
  for (; rest >= 0x80n; rest >>= 7n) bytes += String.fromCharCode(Number(rest & 0x7fn) | 0x80);
  return bytes + String.fromCharCode(Number(rest));
}

/** Returns the encoded bytes as a Latin-1 string. */
export function toProtobuf(message: Message, fields: Fields): string {
  let bytes = '';
  for (const field of message.fields) {
    const { kind, number } = field;
    for (const item of itemsOf(fields[field.name])) {
      // Encoders omit an empty value. etcd would take an explicit empty `range_end` for an open one.
      if (item === '' && !field.isRepeated) continue;
      const inner = messageIn(field);
      if (inner !== null || kind === 'bytes' || kind === 'string') {
        const content = inner === null ? (item as string) : toProtobuf(inner, item as Fields);
        bytes += varint(BigInt(number * 8 + 2)) + varint(BigInt(content.length)) + content;
      } else {
        const value = isEnum(kind) ? kind.names.indexOf(item as string) : (item as bigint | boolean);
        bytes += varint(BigInt(number * 8)) + varint(BigInt(value));
      }
    }
  }
  return bytes;
}

/** A field that the schema lacks is named after its number, so that it shows up as a difference. */
export function fromProtobuf(message: Message, bytes: Buffer): Fields {
  const fields: Record<string, Value> = {};
  let at = 0;
  const readVarint = (): bigint => {
    for (let value = 0n, shift = 0n; ; shift += 7n) {
      const byte = bytes.readUInt8(at++);
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
  };
  while (at < bytes.length) {
    const tag = Number(readVarint());
    const number = readVarint();
    const content = tag % 8 === 2 ? bytes.subarray(at, (at += Number(number))) : null;
    const field = message.fields.find((each) => each.number === tag >> 3);
    if (field === undefined) fields[`field ${tag >> 3}`] = content?.toString('latin1') ?? number;
    else if (field.isRepeated) ((fields[field.name] ??= []) as Value[]).push(decoded(field, number, content));
    else if (number !== 0n || messageIn(field) !== null) fields[field.name] = decoded(field, number, content);
  }
  return fields;
}

function decoded(field: MessageField, number: bigint, content: Buffer | null): Value {
  const { kind } = field;
  const inner = messageIn(field);
  if (content !== null) return inner === null ? content.toString('latin1') : fromProtobuf(inner, content);
  if (isEnum(kind)) return kind.names[Number(number)] ?? number;
  if (kind === 'bool') return number !== 0n;
  return kind === 'uint64' ? number : BigInt.asIntN(64, number);
}

/** The spellings that the JSON mapping of protobuf allows in a request. */
export interface JsonStyle {
  readonly hasBareIntegers: boolean;
  readonly hasNumericEnums: boolean;
  readonly hasCamelCase: boolean;
}

export function toJson(message: Message, fields: Fields, style: JsonStyle): string {
  const members = message.fields.flatMap((field) => {
    if (fields[field.name] === undefined) return [];
    const items = itemsOf(fields[field.name]).map((item) => jsonOf(field, item, style));
    const name = style.hasCamelCase
      ? field.name.replace(/_(.)/g, (_all, letter: string) => letter.toUpperCase())
      : field.name;
    return [`"${name}":${field.isRepeated ? `[${items.join()}]` : items.join()}`];
  });
  return `{${members.join()}}`;
}

function jsonOf(field: MessageField, value: Value, style: JsonStyle): string {
  const { kind } = field;
  const inner = messageIn(field);
  if (inner !== null) return toJson(inner, value as Fields, style);
  if (typeof value === 'bigint') return style.hasBareIntegers ? `${value}` : `"${value}"`;
  if (isEnum(kind) && style.hasNumericEnums) return `${kind.names.indexOf(value as string)}`;
  return JSON.stringify(kind === 'bytes' ? btoa(value as string) : value);
}

/** A member with an unexpected name or type is kept as JSON text, so that it shows up as a difference. */
export function fromJson(message: Message, json: object): Fields {
  const fields: Record<string, Value> = {};
  for (const [name, value] of Object.entries(json) as [string, unknown][]) {
    const field = message.fields.find((each) => each.name === name);
    if (field === undefined) fields[name] = JSON.stringify(value);
    else
      fields[name] = Array.isArray(value) ? value.map((item) => parsed(field, item)) : parsed(field, value);
  }
  return fields;
}

function parsed(field: MessageField, json: unknown): Value {
  const { kind } = field;
  const inner = messageIn(field);
  if (inner !== null && isFields(json)) return fromJson(inner, json);
  if (kind === 'bool' && typeof json === 'boolean') return json;
  if (kind === 'uint32' && typeof json === 'number') return BigInt(json);
  if (typeof json !== 'string') return JSON.stringify(json);
  if (kind === 'bytes') return atob(json);
  return kind === 'string' || isEnum(kind) ? json : BigInt(json);
}

/** Formats a value for a report. */
export function show(value: unknown): string {
  if (typeof value === 'string')
    return value.length > 80 ? `<${value.length} bytes>` : JSON.stringify(value).replaceAll('\\u0000', '\\0');
  if (Array.isArray(value)) return `[${value.map(show).join(', ')}]`;
  if (!isFields(value) || Object.getPrototypeOf(value) !== Object.prototype) return String(value);
  const members = Object.entries(value).filter(([, member]) => member !== undefined);
  return `{${members.map(([name, member]) => `${name}: ${show(member)}`).join(', ')}}`;
}
