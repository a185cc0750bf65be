import { bytesField, entryFields } from '../../api/export/entry-json.ts';
import type { Entry } from '../../client/index.ts';
import { jsonOf } from '../../client/key-store.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { KeyNaming } from './key-naming.ts';
import type { ClientSession } from '../connection/session.ts';

export const RESTORE_HINT = 'use kvraft restore --to with a continuous backup';

/** Encodes bytes as a JSON field: `name` for valid UTF-8, otherwise `nameBase64`. */
export const jsonBytes = (name: string, bytes: Uint8Array): Record<string, string> =>
  bytesField(name, jsonOf(bytes));

export const entryJson = (
  { keyBytes, value, version, ttl, flags, collection }: Entry,
  naming = new KeyNaming(),
): object =>
  entryFields({
    key: jsonOf(naming.nameOf(keyBytes)),
    value: jsonOf(value),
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
