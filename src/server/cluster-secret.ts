import { readFileSync, statSync } from 'node:fs';
import type { Clock } from '../base/clock.ts';
import { KvraftError, messageOf } from '../base/errors.ts';
import { silentLogger, type Logger } from '../base/logger.ts';
import { nodeClock } from '../base/node-clock.ts';
import { ReasonLog } from '../base/reason-log.ts';
import { secretKey, type ClusterSecret, type SecretKey } from '../net/cluster-secret.ts';
import type { ClusterKeys } from '../net/tcp-sockets.ts';
import { openTls } from '../tls/open-tls.ts';
import type { TlsFiles } from '../tls/tls-files.ts';
import type { SecretConfig } from './config-security.ts';

/** An eavesdropper on a handshake could brute-force a shorter secret offline. */
const SECRET_CHARS_MIN = 32;
const SECRETS_MAX = 8;
/** The minimum interval between checks for a changed secret file. */
const READ_EVERY_MS = 1_000;
const READABLE_BY_ALL = 0o004;

/** Loads the cluster secret, or returns null if none is configured. Throws `INVALID_CONFIG`. */
export function openSecret(
  config: SecretConfig | null,
  logger: Logger = silentLogger,
  clock: Clock = nodeClock,
): ClusterSecret | null {
  if (config === null) return null;
  const { file, text, source, isRequired } = config;
  if (file !== null) return new SecretFile(file, config, clock, logger);
  const keys = parse(text, source);
  return { current: () => keys, isRequired };
}

/** A secret file that is reloaded at run time. While the file is invalid, the previous secret stays in use. */
class SecretFile implements ClusterSecret {
  readonly isRequired: boolean;
  readonly #file: string;
  readonly #source: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #reasons: ReasonLog;
  #text: string;
  #keys: readonly SecretKey[];
  #readMs: number;

  constructor(file: string, { source, isRequired }: SecretConfig, clock: Clock, logger: Logger) {
    this.isRequired = isRequired;
    this.#file = file;
    this.#source = source;
    this.#clock = clock;
    this.#logger = logger;
    this.#reasons = new ReasonLog(clock);
    this.#text = read(file, source);
    this.#keys = parse(this.#text, source);
    this.#readMs = clock.monotonicMs();
    if ((statSync(file).mode & READABLE_BY_ALL) !== 0)
      logger.warn({}, `${source} is readable by all users of this machine: run chmod 600 ${file}`);
  }

  current(): readonly SecretKey[] {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#readMs >= READ_EVERY_MS) {
      this.#readMs = nowMs;
      this.#renew();
    }
    return this.#keys;
  }

  #renew(): void {
    try {
      const text = read(this.#file, this.#source);
      if (text !== this.#text) {
        this.#keys = parse(text, this.#source);
        this.#text = text;
        this.#logger.info({}, 'reloaded the cluster secret file; new connections use the new secret');
      }
      this.#reasons.settle('file');
    } catch (error) {
      const reason = messageOf(error);
      if (!this.#reasons.shouldLog('file', reason)) return;
      this.#logger.warn({}, `keeping the previous cluster secret because its file is invalid: ${reason}`);
    }
  }
}

function read(file: string, source: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch (cause) {
    throw invalid(source, messageOf(cause), cause);
  }
}

/** Parses one or more whitespace-separated secrets, any of which is accepted. Errors never include a secret. */
function parse(text: string, source: string): readonly SecretKey[] {
  const secrets = text.split(/\s+/).filter((each) => each !== '');
  const make = 'generate one with: openssl rand -base64 32';
  if (secrets.length === 0) throw invalid(source, `contains no secret: ${make}`);
  if (secrets.length > SECRETS_MAX)
    throw invalid(source, `contains ${secrets.length} secrets; the maximum is ${SECRETS_MAX}`);
  if (secrets.some(({ length }) => length < SECRET_CHARS_MIN))
    throw invalid(source, `a secret must have at least ${SECRET_CHARS_MIN} characters: ${make}`);
  return secrets.map(secretKey);
}

const invalid = (source: string, fault: string, cause?: unknown): KvraftError =>
  new KvraftError('INVALID_CONFIG', `${source}: ${fault}`, { cause });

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
