import { silentLogger, type Logger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import type { TlsSettings } from './tls-mode.ts';
import type { Tls } from './tls.ts';

/** Reads the TLS files. Returns null for null, without loading the TLS module. Rejects with `INVALID_CONFIG`. */
export async function openTls(settings: TlsSettings, logger?: Logger): Promise<Tls>;
export async function openTls(settings: TlsSettings | null, logger?: Logger): Promise<Tls | null>;
export async function openTls(
  settings: TlsSettings | null,
  logger: Logger = silentLogger,
): Promise<Tls | null> {
  if (settings === null) return null;
  const { Tls } = await import('./tls.ts');
  return new Tls(settings, nodeClock, logger);
}
