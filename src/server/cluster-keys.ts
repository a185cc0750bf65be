import type { Logger } from '../base/logger.ts';
import type { ClusterKeys } from '../net/tcp-sockets.ts';
import { openTls } from '../tls/open-tls.ts';
import type { TlsFiles } from '../tls/tls-files.ts';
import { openSecret } from './cluster-secret.ts';
import type { SecretConfig } from './config-secret.ts';

/**
 * Loads the TLS files and the secret with which cluster members authenticate one another. Rejects with
 * `INVALID_CONFIG`.
 */
export async function openClusterKeys(
  { tls, secret }: { readonly tls: TlsFiles | null; readonly secret: SecretConfig | null },
  logger?: Logger,
): Promise<ClusterKeys> {
  return { tls: await openTls(tls, logger), secret: openSecret(secret, logger) };
}
