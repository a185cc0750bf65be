import type { Entry } from '../../client/index.ts';
import { exitCodes } from '../exit-codes.ts';
import type { ClientSession } from './session.ts';

const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Decodes UTF-8. Returns null if the bytes are invalid. */
export function textOf(bytes: Uint8Array): string | null {
  try {
    return decoder.decode(bytes);
  } catch {
    return null;
  }
}

/** Encodes bytes as a JSON field: `name` for valid UTF-8, otherwise `nameBase64`. */
export function jsonBytes(name: string, bytes: Uint8Array): Record<string, string> {
  const text = textOf(bytes);
  return text === null ? { [`${name}Base64`]: Buffer.from(bytes).toString('base64') } : { [name]: text };
}

/**
 * The JSON form of an entry. `ttl` is in milliseconds and is omitted if the key does not expire. `flags` is
 * omitted if it is 0. With `collection`, the value only describes a Redis collection.
 */
export function entryJson({ keyBytes, value, version, ttl, flags, collection }: Entry): object {
  return {
    ...jsonBytes('key', keyBytes),
    ...jsonBytes('value', value),
    ...(collection && { collection }),
    version,
    ...(ttl === null ? {} : { ttl }),
    ...(flags === 0 ? {} : { flags }),
  };
}

const ESCAPES: Readonly<Record<string, string>> = { '\\': '\\\\', '\t': '\\t', '\n': '\\n', '\r': '\\r' };

/**
 * Formats bytes for single-line output. Escapes control characters and backslashes, and prints invalid UTF-8 as `\xNN`.
 */
export function lineText(bytes: Uint8Array): string {
  const text = textOf(bytes);
  if (text === null) {
    return Buffer.from(bytes)
      .toString('latin1')
      .replaceAll(/[^\x20-\x5b\x5d-\x7e]/g, escaped);
  }
  // oxlint-disable-next-line no-control-regex -- control characters must not reach a terminal
  return text.replaceAll(/[\x00-\x1f\x7f-\x9f\\]/g, escaped);
}

function escaped(character: string): string {
  return ESCAPES[character] ?? `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`;
}

/** Prints the result of a write. */
export function writeVersion(
  session: ClientSession,
  { version }: { readonly version: number },
  json: true | undefined,
): Promise<void> {
  return session.write(json ? `${JSON.stringify({ version })}\n` : `OK ${version}\n`);
}

/** Reports a missing key: `null` on standard output with `--json`, otherwise a message on standard error. */
export async function notFound(session: ClientSession, key: string, json: true | undefined): Promise<number> {
  if (json) await session.write('null\n');
  else console.error(`kvraft: key ${JSON.stringify(key)} not found`);
  return exitCodes.failed;
}
