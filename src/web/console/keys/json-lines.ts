/** The lines of the files that `kvraft export` writes and `kvraft load` reads: docs/command-line.md. */
import { parseLine } from '../../../base/load-line.ts';
import { decodeLines, HEAD_BYTES, lineError, type Line } from '../../../base/text-lines.ts';
import { bytesOfKey, escapedOfBytes, toBase64 } from './key-text.ts';

/** Bytes as the server's JSON has them: as text, or in base64. */
interface ValueFields {
  readonly value?: string;
  readonly base64?: string;
}

export interface Exported extends ValueFields {
  readonly key: string;
  readonly version: number;
  /** Seconds; null: it does not expire. */
  readonly ttl: number | null;
}

/** What a line asks for, as the server takes it in a batch. */
export interface Operation extends ValueFields {
  readonly op: 'put' | 'append' | 'delete';
  readonly key: string;
  /** In seconds. */
  readonly ttl?: number;
}

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

const fromBase64 = (text: string): Uint8Array =>
  Uint8Array.from(atob(text), (character) => character.charCodeAt(0));

/** A key as text where it is text, else under another name in base64. */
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

/** The operations of a file, which may be larger than memory. Throws for an invalid line. */
export async function* operationsOf(
  file: File,
): AsyncGenerator<{ readonly line: Line; readonly operation: Operation }> {
  const head = new Uint8Array(await file.slice(0, HEAD_BYTES).arrayBuffer());
  for await (const line of decodeLines({
    name: file.name,
    head,
    chunks: chunksOf(file),
    offset: 0,
    number: 1,
  })) {
    const operation = operationOf(line, file.name);
    if (operation !== null) yield { line, operation };
  }
}

async function* chunksOf(file: Blob): AsyncGenerator<Uint8Array> {
  const reader = file.stream().getReader();
  for (let step = await reader.read(); !step.done; step = await reader.read()) yield step.value;
}

function operationOf(line: Line, file: string): Operation | null {
  const parsed = parseLine(line, file);
  if (parsed === null) return null;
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
