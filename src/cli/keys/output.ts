import type { JsonBytes } from '../../api/collections/commands.ts';
import { bytesField, entryFields } from '../../api/export/entry-json.ts';
import { utf8OrNull } from '../../base/utf8.ts';
import type { Entry } from '../../client/index.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { KeyNaming } from './key-naming.ts';
import type { ClientSession } from '../connection/session.ts';

const toJson = (bytes: Uint8Array): JsonBytes =>
  utf8OrNull(bytes) ?? { base64: Buffer.from(bytes).toString('base64') };

/** Encodes bytes as a JSON field: `name` for valid UTF-8, otherwise `nameBase64`. */
export const jsonBytes = (name: string, bytes: Uint8Array): Record<string, string> =>
  bytesField(name, toJson(bytes));

export const entryJson = (
  { keyBytes, value, version, ttl, flags, collection }: Entry,
  naming = new KeyNaming(),
): object =>
  entryFields({
    key: toJson(naming.nameOf(keyBytes)),
    value: toJson(value),
    collection,
    version,
    ttl,
    flags,
  });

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
