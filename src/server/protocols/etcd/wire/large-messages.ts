/**
 * Encodes a large message in steps. The ordinary encoders do the work, on a few items of one field at a time. Their garbage is several
 * times the size of the message, so each chunk is reported to the collector.
 */
import protobuf from 'protobufjs/light.js';
import type { Steps } from '../../../../base/steps.ts';
import { countChunk } from '../../../../common/long-work.ts';
import { toJson } from './json.ts';
import { messageIn, type Message, type MessageField } from './message.ts';
import { encodeMessage } from './protobuf.ts';

type Fields = Readonly<Record<string, unknown>>;

/** Work is counted in bytes, plus a fixed amount for each value. */
const VALUE_WORK = 64;
const STEP_WORK = 256 * 1024;
const STEP_COPIED_BYTES = 1024 * 1024;
const LENGTH_DELIMITED = 2;

/** A part of one field: either a message with only some of its items, or one item that needs several steps itself. */
type Part = { readonly small: Fields } | { readonly large: Fields; readonly type: Message };

/** Stops counting above `STEP_WORK`. */
function workOf(value: unknown): number {
  if (typeof value === 'string' || value instanceof Uint8Array) return VALUE_WORK + value.length;
  let work = VALUE_WORK;
  if (typeof value !== 'object' || value === null) return work;
  for (const inner of Array.isArray(value) ? value : Object.values(value)) {
    work += workOf(inner);
    if (work > STEP_WORK) break;
  }
  return work;
}

function* partsOf(field: MessageField, value: Fields): Generator<Part, undefined> {
  const { name, isRepeated } = field;
  if (value[name] === undefined) return;
  const type = messageIn(field);
  const batch: unknown[] = [];
  let batchWork = 0;
  const takeBatch = (): Part => {
    batchWork = 0;
    return { small: { [name]: isRepeated ? batch.splice(0) : batch.pop() } };
  };
  for (const item of isRepeated ? (value[name] as readonly unknown[]) : [value[name]]) {
    const work = workOf(item);
    if (batch.length > 0 && batchWork + work > STEP_WORK) yield takeBatch();
    if (type !== null && work > STEP_WORK) yield { large: item as Fields, type };
    else {
      batch.push(item);
      batchWork += work;
    }
  }
  if (batch.length > 0) yield takeBatch();
}

const totalBytes = (chunks: readonly Uint8Array[]): number =>
  chunks.reduce((bytes, { length }) => bytes + length, 0);

function append(chunks: Uint8Array[], chunk: Uint8Array): void {
  countChunk(chunk);
  chunks.push(chunk);
}

/** Empties the list, so that the chunks can be collected while the result fills. */
function* concatInSteps(chunks: Uint8Array[]): Steps<Buffer> {
  const whole = Buffer.allocUnsafe(totalBytes(chunks));
  let at = 0;
  let pausedAt = 0;
  chunks.reverse();
  for (let chunk = chunks.pop(); chunk !== undefined; chunk = chunks.pop()) {
    countChunk(chunk);
    whole.set(chunk, at);
    at += chunk.length;
    if (at - pausedAt < STEP_COPIED_BYTES) continue;
    pausedAt = at;
    yield;
  }
  return whole;
}

/** Like `encodeMessage`. */
export function* encodeInSteps(message: Message, value: unknown, bytesInFront: number): Steps<Buffer> {
  const chunks = yield* protobufChunks(message, value as Fields);
  chunks.unshift(Buffer.alloc(bytesInFront));
  return yield* concatInSteps(chunks);
}

/** In Protocol Buffers, concatenating messages concatenates their lists. */
function* protobufChunks(message: Message, value: Fields): Steps<Uint8Array[]> {
  const chunks: Uint8Array[] = [];
  for (const field of message.fields) {
    for (const part of partsOf(field, value)) {
      if ('small' in part) append(chunks, encodeMessage(message, part.small));
      else {
        const inner = yield* protobufChunks(part.type, part.large);
        const tag = (field.number << 3) | LENGTH_DELIMITED;
        chunks.push(protobuf.Writer.create().uint32(tag).uint32(totalBytes(inner)).finish());
        for (const chunk of inner) chunks.push(chunk);
      }
      yield;
    }
  }
  return chunks;
}

/** Returns the text of `toJson` between `before` and `after`, in UTF-8. */
export function* jsonInSteps(message: Message, value: unknown, before = '', after = ''): Steps<Buffer> {
  if (workOf(value) <= STEP_WORK)
    return Buffer.from(before + JSON.stringify(toJson(message, value as Fields)) + after);
  const chunks: Uint8Array[] = [];
  const write = (text: string): void => append(chunks, Buffer.from(text));
  write(before);
  yield* writeJson(message, value as Fields, write);
  write(after);
  return yield* concatInSteps(chunks);
}

function* writeJson(message: Message, value: Fields, write: (text: string) => void): Steps<void> {
  write('{');
  let members = 0;
  for (const field of message.fields) {
    const { name, isRepeated } = field;
    let parts = 0;
    const beginPart = (): void =>
      write(parts++ > 0 ? ',' : `${members++ > 0 ? ',' : ''}"${name}":${isRepeated ? '[' : ''}`);
    for (const part of partsOf(field, value)) {
      if ('small' in part) {
        const json = toJson(message, part.small)[name];
        // A default value is omitted.
        if (json === undefined) continue;
        beginPart();
        write(isRepeated ? JSON.stringify(json).slice(1, -1) : JSON.stringify(json));
      } else {
        beginPart();
        yield* writeJson(part.type, part.large, write);
      }
      yield;
    }
    if (isRepeated && parts > 0) write(']');
  }
  write('}');
}
