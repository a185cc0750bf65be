import { decodeUtf8 } from '../../base/byte-strings.ts';
import { describe } from '../../common/describe.ts';
import { KvraftError } from '../../common/errors.ts';
import { isDecomposed } from '../../common/input/text.ts';
import type { Logger } from '../../base/logger.ts';
import { Identity } from '../../replication/replica/members/identity.ts';
import { nodeVfs } from '../../storage/wal/node-vfs.ts';
import type { ClusterConfig } from './config.ts';

/**
 * Refuses to start a new server with doubtful settings. A server that has data in `directory` only logs them, because an earlier release
 * may have created that data with the same configuration.
 */
export function checkConfigWarnings(
  { warnings, audit, variables }: ClusterConfig,
  directory: string,
  logger: Logger,
  vfs = nodeVfs,
): void {
  // Overrides are otherwise hard to discover.
  if (variables.length > 0) logger.info({ variables }, 'environment variables override the configuration');
  if (warnings.length > 0 && !Identity.exists(vfs, directory))
    throw new KvraftError('INVALID_CONFIG', warnings.join('; '));
  for (const warning of warnings)
    logger.warn(
      {},
      `${warning}. This server starts because it has data in ${directory}, but a new one would not`,
    );
  // Keys can have this form too, so it is never an error.
  const prefixes = [...(audit?.reads ?? []), ...(audit?.writes ?? [])].map((bytes) => decodeUtf8(bytes));
  for (const prefix of prefixes.filter(isDecomposed))
    logger.warn(
      {},
      `auditLog: the prefix ${describe(prefix)} has combining accents (Unicode NFD), and does not match keys with precomposed letters`,
    );
}
