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
