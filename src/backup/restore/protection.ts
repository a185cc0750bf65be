import { counted } from '../../base/counted.ts';
import type { Client } from '../../client/index.ts';
import { KvraftError } from '../../common/errors.ts';
import type { VerifiedBackup } from '../verify.ts';
import type { Restoring } from './context.ts';

const NAMES_SHOWN_MAX = 5;

/** Warns if the restored keys lose their access control. */
export async function warnOfLostProtection(
  { client, signal, backup, progress, warn }: Restoring,
  isWhole: boolean,
): Promise<void> {
  const warnings = await protectionWarnings(client, backup, isWhole, signal);
  if (isWhole) progress.end();
  for (const warning of warnings) warn(warning);
}

/**
 * Returns warnings about access control that the restored keys lose in this cluster, based on its current
 * state. `isWhole` means that the whole backup was restored, so its users should exist.
 */
export async function protectionWarnings(
  client: Client,
  { requiresLogin, userNames }: VerifiedBackup,
  isWhole: boolean,
  signal: AbortSignal,
): Promise<string[]> {
  if (!requiresLogin && (!isWhole || userNames.length === 0)) return [];
  try {
    const { isOn, users } = await client.access.list({ signal });
    const present = new Set(users.map(({ name }) => name));
    const missing = isWhole ? userNames.filter((name) => !present.has(name)) : [];
    return [...(missing.length > 0 ? [notRestored(missing)] : []), ...(requiresLogin && !isOn ? [OPEN] : [])];
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    // The restore has enabled authentication, and this client has not logged in.
    if (error.code === 'UNAUTHENTICATED') return [];
    return [
      `could not check whether this cluster requires authentication (${error.message}); run kvraft auth status`,
    ];
  }
}

const OPEN =
  'the backup is of a cluster that requires authentication, but this cluster does not: every client can read and change the restored ' +
  'keys. Create the users, then run kvraft auth on';

function notRestored(names: readonly string[]): string {
  const shown = `${names.slice(0, NAMES_SHOWN_MAX).join(', ')}${names.length > NAMES_SHOWN_MAX ? ', …' : ''}`;
  return (
    `the users and roles of the backup are not restored, because this cluster already had users or keys; it lacks ${counted(names.length, 'user')}: ` +
    `${shown}. Create them again, or restore into a cluster without keys, users and roles, or into one from kvraft init --secure --restore`
  );
}
