import { exitCodes } from '../exit-codes.ts';
import type { ClientSession } from './session.ts';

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
