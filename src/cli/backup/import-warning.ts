import type { Command } from 'commander';
import { NO_IMPORT } from '../../api/redis/import.ts';
import type { Client } from '../../client/index.ts';
import { redisOf } from '../../client/collections.ts';
import { reportNotice } from '../program/errors.ts';
import { importStatus } from '../../migration/redis/import-target.ts';

/** A file does not record that its keys are those of an unfinished import. This never rejects, because the file is useful anyway. */
export async function warnOfImport(client: Client, command: Command, signal: AbortSignal): Promise<void> {
  const { following } = await importStatus(redisOf(client, signal).send).catch(() => NO_IMPORT);
  if (following.length > 0)
    reportNotice(
      command,
      'warning: an import from Redis has not finished, so Redis keys may be old or missing',
    );
}
