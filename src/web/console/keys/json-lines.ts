/** The JSON Lines format that `kvraft export` writes and `kvraft load` reads (see docs/command-line.md). */
import { toJson, type CollectionType } from '../../../api/collections/commands.ts';
import type { CollectionLine } from '../../../api/export/collection-lines.ts';
import { entryFields } from '../../../api/export/entry-json.ts';
import { checkSource, type CheckedSource, type LoadFormat } from '../../../api/export/load-formats.ts';
import type { LineOperation } from '../../../api/export/load-line.ts';
import type { Line } from '../../../common/input/text.ts';
import { escapedOfBytes, fromBase64, rawOf } from './key-text.ts';

/** A value in the HTTP API's JSON, as text or base64. */
interface ValueFields {
  readonly value?: string;
  readonly base64?: string;
}

export interface Exported extends ValueFields {
  readonly key: string;
  readonly version: number;
  readonly collection?: CollectionType;
  /** Null if the key does not expire. */
  readonly ttlMs: number | null;
  readonly flags: number;
}

/** A line converted to an operation for `POST /v1/batch`. */
export interface Operation extends ValueFields {
  readonly op: 'put' | 'append' | 'delete';
  readonly key: string;
  readonly ttl?: `${number}ms`;
  readonly flags?: number;
}

export function lineOf({ key, version, ttlMs: ttl, flags, value = '', base64 }: Exported): string {
  const entry = {
    key: toJson(rawOf(key)),
    value: base64 === undefined ? value : { base64 },
    version,
    ttl,
    flags,
  };
  return `${JSON.stringify(entryFields(entry))}\n`;
}

/** Validates a file, which may be larger than memory. Throws for an invalid entry. */
export function checkFile(
  file: File,
  format: LoadFormat | undefined,
  signal: AbortSignal,
): Promise<CheckedSource> {
  return checkSource({ name: file.name, read: (offset) => chunksOf(file.slice(offset), signal) }, format);
}

export async function* operationsOf(
  source: CheckedSource,
): AsyncGenerator<{ readonly line: Line; readonly operation: Operation | CollectionLine }> {
  for await (const { line, operation } of source.entries())
    if (operation !== null) yield { line, operation: operationOf(operation) };
}

async function* chunksOf(file: Blob, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  const reader = file.stream().getReader();
  for (let step = await reader.read(); !step.done; step = await reader.read()) {
    signal.throwIfAborted();
    yield step.value;
  }
}

function operationOf(parsed: LineOperation): Operation | CollectionLine {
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
  return { op, key, ...value, flags, ...(ttl !== undefined && { ttl: `${ttl}ms` }) };
}

const padded = (base64: string): string => base64.padEnd(Math.ceil(base64.length / 4) * 4, '=');
