import type { TlsFiles } from './tls-files.ts';
import { silentLogger, type Logger } from '../base/logger.ts';
import { nodeClock } from '../base/node-clock.ts';
import type { Tls } from './tls.ts';

/** Reads the TLS files. Returns null for null, without loading the TLS module. Rejects with `INVALID_CONFIG`. */
export async function openTls(files: TlsFiles, logger?: Logger): Promise<Tls>;
export async function openTls(files: TlsFiles | null, logger?: Logger): Promise<Tls | null>;
export async function openTls(files: TlsFiles | null, logger: Logger = silentLogger): Promise<Tls | null> {
  if (files === null) return null;
  const { Tls } = await import('./tls.ts');
  return new Tls(files, nodeClock, logger);
}
