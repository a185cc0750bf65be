/** Decodes a value of any type and encoding into rows (`items.ts`). */
import { scoreText, type Row } from '../../collections/read.ts';
import { parseDouble, parseInteger } from '../numbers.ts';
import { damaged, isValkey, RdbError, REDIS_TYPE, TYPE, VALKEY_TYPE, VERSION } from './format.ts';
import type { Input, Reading } from './input.ts';
import { decodeContainer, type ValueSink, type ValueType } from './items.ts';
import {
  intsetElements,
  listpackElements,
  nextOf,
  ziplistElements,
  zipmapElements,
  type Elements,
} from './packed.ts';
import { readStream } from './stream-reader.ts';

type Read = (input: Input, sink: ValueSink) => Reading;

/** If kvraft has no type for the value, `read` calls `ValueSink.skip`, and the type is arbitrary. */
export type Encoding = readonly [type: ValueType, read: Read];

/** Adds the row that begins with an element of a container. */
type AddPacked = (sink: ValueSink, first: string, rest: Elements) => void;

const repeated = (read: Read): Read =>
  function* (input, sink) {
    for (let left = yield* input.length(); left > 0; left--) yield* read(input, sink);
  };

const packed = (elementsOf: (bytes: Buffer) => Elements, add: AddPacked): Read =>
  function* (input, sink) {
    const bytes = yield* input.packed();
    if (bytes === null) return;
    sink.step?.();
    const elements = elementsOf(bytes);
    decodeContainer(sink, () => {
      for (const first of elements) add(sink, first, elements);
    });
  };

const single: AddPacked = (sink, element) => sink.add([element]);
const pair: AddPacked = (sink, field, rest) => sink.add([field, nextOf(rest)]);
const scored: AddPacked = (sink, member, rest) => addScored(sink, member, parseDouble(nextOf(rest), true));
const expiring: AddPacked = (sink, field, rest) =>
  addField(sink, [field, nextOf(rest)], parseInteger(nextOf(rest)) ?? damaged('an expiry time is invalid'));

function addScored(sink: ValueSink, member: string, score: number | null): void {
  if (score === null || Number.isNaN(score)) damaged('a score is not a number');
  sink.add([member, scoreText(score)]);
}

/** `expiresAtMs` is 0 or -1 for a field that does not expire. */
function addField(sink: ValueSink, row: Row, expiresAtMs: number): void {
  if (expiresAtMs > 0 && expiresAtMs <= sink.nowMs) return;
  sink.add(expiresAtMs > 0 ? [...row, String(Math.min(expiresAtMs, Number.MAX_SAFE_INTEGER))] : row);
}

function* readElement(input: Input, sink: ValueSink): Reading {
  sink.add([yield* input.string()]);
}

function* readField(input: Input, sink: ValueSink): Reading {
  sink.add([yield* input.string(), yield* input.string()]);
}

function* readScored(input: Input, sink: ValueSink): Reading {
  addScored(sink, yield* input.string(), (yield* input.bytes(8)).readDoubleLE());
}

/** These lengths of a score in text stand for the score itself. */
const SPECIAL_SCORES: Readonly<Record<number, number>> = { 253: NaN, 254: Infinity, 255: -Infinity };

function* readTextScored(input: Input, sink: ValueSink): Reading {
  const [member, length] = [yield* input.string(), yield* input.byte()];
  addScored(
    sink,
    member,
    SPECIAL_SCORES[length] ?? parseDouble((yield* input.bytes(length)).toString('latin1'), true),
  );
}

const LIST_NODES: Readonly<Record<number, Read>> = { 1: readElement, 2: packed(listpackElements, single) };

function* readListNode(input: Input, sink: ValueSink): Reading {
  yield* (LIST_NODES[yield* input.length()] ?? damaged('a node of a list is invalid'))(input, sink);
}

function* readValkeyField(input: Input, sink: ValueSink): Reading {
  addField(sink, [yield* input.string(), yield* input.string()], yield* input.time());
}

function* readHashWithTtls(input: Input, sink: ValueSink): Reading {
  const earliestMs = yield* input.time();
  for (let left = yield* input.length(); left > 0; left--) {
    const offset = yield* input.length();
    addField(
      sink,
      [yield* input.string(), yield* input.string()],
      offset === 0 ? 0 : earliestMs + offset - 1,
    );
  }
}

function* readListpackWithTtls(input: Input, sink: ValueSink): Reading {
  yield* input.time();
  yield* packed(listpackElements, expiring)(input, sink);
}

/** Reads the field names that the hashes of one template share. */
export function* readTemplate(input: Input, onField?: () => void): Reading<Row> {
  const fields: string[] = [];
  for (let left = yield* input.length(); left > 0; left--) {
    onField?.();
    fields.push(yield* input.string());
  }
  return fields;
}

/** A payload contains its template, as a listpack or as strings. */
function* readOwnTemplate(input: Input, sink: ValueSink): Reading<Iterable<string>> {
  const format = yield* input.length();
  if (format === 1) return yield* readTemplate(input, sink.step);
  return listpackElements(
    (format === 0 ? yield* input.packed() : null) ?? damaged('a hash template is invalid'),
  );
}

const templateOf = (sink: ValueSink, id: number): Row =>
  sink.templates?.get(id) ?? damaged('a hash template is missing');

const templateListpack = (isReference: boolean): Read =>
  function* (input, sink) {
    const own = isReference ? null : yield* readOwnTemplate(input, sink);
    yield* packed(listpackElements, (_sink, id, values) => {
      for (const field of own ?? templateOf(sink, Number(id))) sink.add([field, nextOf(values)]);
      if (values.next().done !== true) damaged('a hash has more values than its template has fields');
    })(input, sink);
  };

const templateArray = (isReference: boolean): Read =>
  function* (input, sink) {
    const fields = isReference
      ? templateOf(sink, yield* input.length())
      : yield* readOwnTemplate(input, sink);
    for (const field of fields) sink.add([field, yield* input.string()]);
  };

/** A module's id is nine digits of URL-safe Base64, followed by a version of ten bits. */
export function* readModuleName(input: Input): Reading<string> {
  const id = Buffer.alloc(8);
  id.writeBigUInt64BE(yield* input.uint64());
  return id.toString('base64url').slice(0, 9);
}

const MODULE_TAG = { end: 0, unsigned: 2, float: 3, double: 4, string: 5 } as const;

/** Modules tag each item that they store, so their data can be skipped without them. */
export function* skipModuleData(input: Input): Reading {
  for (let tag = yield* input.length(); tag !== MODULE_TAG.end; tag = yield* input.length()) {
    if (tag <= MODULE_TAG.unsigned) yield* input.length();
    else if (tag <= MODULE_TAG.double) yield* input.bytes(tag === MODULE_TAG.float ? 4 : 8);
    else if (tag === MODULE_TAG.string) yield* input.skipString();
    else damaged('the data of a module is invalid');
  }
}

function* skipModuleValue(input: Input, sink: ValueSink): Reading {
  sink.skip('moduleValue', `of type ${yield* readModuleName(input)}`);
  yield* skipModuleData(input);
}

const ARRAY_TAG = { integer: 1, double: 2 } as const;

function* skipArray(input: Input, sink: ValueSink): Reading {
  sink.skip('array');
  const count = yield* input.length();
  // The position of the next insertion is optional.
  yield* input.skipLengths(yield* input.length());
  for (let left = count; left > 0; left--) {
    const [, tag] = [yield* input.length(), yield* input.length()];
    yield* tag === ARRAY_TAG.integer || tag === ARRAY_TAG.double ? input.bytes(8) : input.skipString();
  }
}

const stream = (code: number): Encoding => ['stream', (input, sink) => readStream(input, sink, code)];

type Encodings = Readonly<Record<number, Encoding>>;

const SHARED: Encodings = {
  [TYPE.string]: ['string', readElement],
  [TYPE.list]: ['list', repeated(readElement)],
  [TYPE.listZiplist]: ['list', packed(ziplistElements, single)],
  [TYPE.quicklist]: ['list', repeated(packed(ziplistElements, single))],
  [TYPE.quicklist2]: ['list', repeated(readListNode)],
  [TYPE.set]: ['set', repeated(readElement)],
  [TYPE.intset]: ['set', packed(intsetElements, single)],
  [TYPE.setListpack]: ['set', packed(listpackElements, single)],
  [TYPE.zset]: ['zset', repeated(readScored)],
  [TYPE.zsetText]: ['zset', repeated(readTextScored)],
  [TYPE.zsetZiplist]: ['zset', packed(ziplistElements, scored)],
  [TYPE.zsetListpack]: ['zset', packed(listpackElements, scored)],
  [TYPE.hash]: ['hash', repeated(readField)],
  [TYPE.hashZipmap]: ['hash', packed(zipmapElements, pair)],
  [TYPE.hashZiplist]: ['hash', packed(ziplistElements, pair)],
  [TYPE.hashListpack]: ['hash', packed(listpackElements, pair)],
  [TYPE.stream1]: stream(TYPE.stream1),
  [TYPE.stream2]: stream(TYPE.stream2),
  [TYPE.stream3]: stream(TYPE.stream3),
  [TYPE.module]: ['string', skipModuleValue],
};

const OF_REDIS: Encodings = {
  [REDIS_TYPE.hashWithTtls]: ['hash', readHashWithTtls],
  [REDIS_TYPE.hashListpackWithTtls]: ['hash', readListpackWithTtls],
  [REDIS_TYPE.templateListpack]: ['hash', templateListpack(false)],
  [REDIS_TYPE.templateListpackReference]: ['hash', templateListpack(true)],
  [REDIS_TYPE.templateArray]: ['hash', templateArray(false)],
  [REDIS_TYPE.templateArrayReference]: ['hash', templateArray(true)],
  [REDIS_TYPE.stream4]: stream(REDIS_TYPE.stream4),
  [REDIS_TYPE.stream5]: stream(REDIS_TYPE.stream5),
  [REDIS_TYPE.array]: ['string', skipArray],
};

const OF_VALKEY: Encodings = { [VALKEY_TYPE.hashWithTtls]: ['hash', repeated(readValkeyField)] };

/** Throws for an unknown type. Values have no length, so it cannot be skipped. */
export function encodingOf(code: number, version: number): Encoding {
  const encoding = SHARED[code] ?? (isValkey(version) ? OF_VALKEY : OF_REDIS)[code];
  if (encoding !== undefined) return encoding;
  throw new RdbError(
    version > VERSION.activeTimes ? 'newer' : 'damaged',
    `type ${code} of RDB version ${version} is unknown`,
  );
}
