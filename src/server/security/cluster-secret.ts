import { readFileSync, statSync } from 'node:fs';
import type { Clock } from '../../base/clock.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { FailureLog } from '../../common/failure-log.ts';
import { decodeText, splitLines } from '../../common/input/text.ts';
import { silentLogger, type Logger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { secretKey, type ClusterSecret, type SecretKey } from '../../replication/net/cluster-secret.ts';
import type { ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import { openTls } from '../../common/tls/open-tls.ts';
import type { TlsSettings } from '../../common/tls/tls-mode.ts';
import type { SecretConfig } from '../config/secret.ts';

/** An eavesdropper on a handshake could brute-force a shorter secret offline. */
const SECRET_CHARS_MIN = 32;
export const SECRETS_MAX = 8;
/** The minimum interval between checks for a changed secret file. */
const READ_EVERY_MS = 100;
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
  readonly #logger: FailureLog;
  #bytes: Buffer;
  #keys: readonly SecretKey[];
  #readMs: number;

  constructor(file: string, { source, isRequired }: SecretConfig, clock: Clock, logger: Logger) {
    this.isRequired = isRequired;
    this.#file = file;
    this.#source = source;
    this.#clock = clock;
    this.#logger = FailureLog.of(logger, clock);
    this.#bytes = read(file, source);
    this.#keys = parseFile(this.#bytes, source, logger);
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
      const bytes = read(this.#file, this.#source);
      if (!bytes.equals(this.#bytes)) {
        this.#keys = parseFile(bytes, this.#source, this.#logger);
        this.#bytes = bytes;
        this.#logger.info({}, 'reloaded the cluster secret file; new connections use the new secret');
      }
      this.#logger.succeeded('secret-file');
    } catch (error) {
      this.#logger.failed(
        'secret-file',
        `keeping the previous cluster secret because its file is invalid: ${messageOf(error)}`,
      );
    }
  }
}

function read(file: string, source: string): Buffer {
  try {
    return readFileSync(file);
  } catch (cause) {
    throw invalid(source, messageOf(cause), cause);
  }
}

/**
 * Releases 1 and 2 read every file as UTF-8 and replace invalid bytes. Where that yields a secret, it stays valid, so that a cluster with
 * such a file can be upgraded.
 */
function parseFile(bytes: Buffer, source: string, logger: Logger): readonly SecretKey[] {
  const misread = bytes.toString();
  const earlier = faultOf(misread) === null ? parse(misread, source) : [];
  try {
    const keys = parse(decodeText(source, bytes), source);
    return [...keys, ...earlier.filter(({ name }) => keys.every((key) => key.name !== name))];
  } catch (cause) {
    if (earlier.length === 0) throw new KvraftError('INVALID_CONFIG', messageOf(cause), { cause });
    logger.warn(
      {},
      `${messageOf(cause)}. The secret works only with servers that have the same bytes: rotate it`,
    );
    return earlier;
  }
}

export const secretsOf = (text: string): string[] => text.split(/\s+/).filter((each) => each !== '');

/** Parses one or more whitespace-separated secrets, any of which is accepted. */
function parse(text: string, source: string): readonly SecretKey[] {
  const fault = faultOf(text);
  if (fault !== null) throw invalid(source, fault);
  return secretsOf(text).map(secretKey);
}

/** The names of the secrets in the text of a file. Throws `INVALID_CONFIG`. */
export const secretNamesIn = (text: string): string[] =>
  parse(text, 'the cluster secret').map(({ name }) => name);

/** The message never includes a secret. */
function faultOf(text: string): string | null {
  const count = secretsOf(text).length;
  const make = 'generate one with: openssl rand -base64 32';
  if (count === 0) return `contains no secret: ${make}`;
  const at = splitLines(text).findIndex((line) =>
    secretsOf(line).some(({ length }) => length < SECRET_CHARS_MIN),
  );
  const rule = `a secret must have at least ${SECRET_CHARS_MIN} characters`;
  if (at >= 0 && count === 1) return `${rule}: ${make}`;
  if (at >= 0)
    return `line ${at + 1}: ${rule}, and whitespace or a line break starts another one; comments are not allowed`;
  return count > SECRETS_MAX ? `contains ${count} secrets; the maximum is ${SECRETS_MAX}` : null;
}

const invalid = (source: string, fault: string, cause?: unknown): KvraftError =>
  new KvraftError('INVALID_CONFIG', `${source}: ${fault}`, { cause });

interface KeySettings {
  readonly tls: TlsSettings | null;
  readonly secret: SecretConfig | null;
  readonly replicationTls?: TlsSettings | null;
}

/**
 * Loads the TLS files and the secret with which cluster members authenticate one another. Rejects with
 * `INVALID_CONFIG`.
 */
export async function openClusterKeys(
  { tls, secret, replicationTls }: KeySettings,
  logger?: Logger,
): Promise<ClusterKeys> {
  return {
    tls: await openTls(tls, logger),
    secret: openSecret(secret, logger),
    ...(replicationTls && {
      replicationTls: await openTls({ ...replicationTls, checksHost: false }, logger),
    }),
  };
}
