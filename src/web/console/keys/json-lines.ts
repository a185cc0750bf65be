/** The JSON Lines format that `kvraft export` writes and `kvraft load` reads (see docs/command-line.md). */
import type { CollectionType } from '../../../base/collections/commands.ts';
import type { CollectionLine } from '../../../base/collections/lines.ts';
import { checkSource, type CheckedSource, type LoadFormat } from '../../../base/input/load-formats.ts';
import type { LineOperation } from '../../../base/input/load-line.ts';
import { lineError, type Line } from '../../../base/input/text.ts';
import { bytesOfKey, escapedOfBytes, toBase64 } from './key-text.ts';

/** A value in the HTTP API's JSON, as text or base64. */
interface ValueFields {
  readonly value?: string;
  readonly base64?: string;
}

export interface Exported extends ValueFields {
  readonly key: string;
  readonly version: number;
  readonly collection?: CollectionType;
  /** The TTL in seconds, or null if the key does not expire. */
  readonly ttl: number | null;
}

/** A line converted to an operation for `POST /v1/batch`. */
export interface Operation extends ValueFields {
  readonly op: 'put' | 'append' | 'delete';
  readonly key: string;
  /** The TTL in seconds. */
  readonly ttl?: number;
}

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

const fromBase64 = (text: string): Uint8Array =>
  Uint8Array.from(atob(text), (character) => character.charCodeAt(0));

/** Encodes a key as `key` if it is valid UTF-8, and as `keyBase64` otherwise. */
function keyFields(bytes: Uint8Array): Record<string, string> {
  try {
    return { key: decoder.decode(bytes) };
  } catch {
    return { keyBase64: toBase64(bytes) };
  }
}

export const lineOf = ({ key, version, ttl, value, base64 }: Exported): string =>
  `${JSON.stringify({
    ...keyFields(bytesOfKey(key)),
    ...(base64 === undefined ? { value } : { valueBase64: base64 }),
    version,
    ...(ttl !== null && { ttl: ttl * 1_000 }),
  })}\n`;

/** Validates a file, which may be larger than memory. Throws for an invalid entry. */
export async function checkFile(
  file: File,
  format: LoadFormat | undefined,
  signal: AbortSignal,
): Promise<CheckedSource> {
  const source = await checkSource(
    { name: file.name, read: (offset) => chunksOf(file.slice(offset), signal) },
    format,
  );
  for await (const _ of operationsOf(source, file.name));
  return source;
}

export async function* operationsOf(
  source: CheckedSource,
  file: string,
): AsyncGenerator<{ readonly line: Line; readonly operation: Operation | CollectionLine }> {
  for await (const { line, operation } of source.entries())
    if (operation !== null) yield { line, operation: operationOf(operation, line, file) };
}

async function* chunksOf(file: Blob, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  const reader = file.stream().getReader();
  for (let step = await reader.read(); !step.done; step = await reader.read()) {
    signal.throwIfAborted();
    yield step.value;
  }
}

function operationOf(parsed: LineOperation, line: Line, file: string): Operation | CollectionLine {
  if (parsed.op === 'collection') return parsed;
  const { op } = parsed;
  const key = escapedOfBytes(
    typeof parsed.key === 'string' ? new TextEncoder().encode(parsed.key) : fromBase64(parsed.key.base64),
  );
  if (op === 'delete') return { op, key };
  const value =
    typeof parsed.value === 'string' ? { value: parsed.value } : { base64: padded(parsed.value.base64) };
  if (op === 'append') return { op, key, ...value };
  const { ttl, flags = 0 } = parsed;
  if (flags !== 0) throw lineError(file, line.number, 'the console cannot import "flags"; use kvraft load');
  return { op, key, ...value, ...(ttl !== undefined && { ttl: Math.ceil(ttl / 1_000) }) };
}

const padded = (base64: string): string => base64.padEnd(Math.ceil(base64.length / 4) * 4, '=');
