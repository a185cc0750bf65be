import { createPrivateKey, type KeyObject, type X509Certificate } from 'node:crypto';
import { resolve } from 'node:path';
import { createSecureContext, type SecureContext } from 'node:tls';
import type { Clock } from '../../base/clock.ts';
import { messageOf, misconfigured } from '../errors.ts';
import { FailureLog } from '../failure-log.ts';
import { readPem } from '../input/files.ts';
import type { Logger } from '../../base/logger.ts';
import { ReasonLog } from '../../base/reason-log.ts';
import { certificatesIn, timeOf } from './certificates.ts';
import type { TlsFiles } from './tls-files.ts';

/** The last valid contents of the TLS files. */
export interface Keys {
  readonly pems: Pems;
  readonly context: SecureContext;
  /** The local certificate, if there is one. */
  readonly certificate: X509Certificate | null;
  readonly authorities: readonly X509Certificate[];
  /** Those of the local certificate, and of the CA certificate that has issued it. */
  readonly validities: readonly Validity[];
}

/** The wall-clock times between which a certificate is valid. `file` is the setting that names its file. */
export interface Validity {
  readonly file: 'cert' | 'ca';
  readonly validFromMs: number;
  readonly validToMs: number;
}

type Pems = { readonly [Name in keyof TlsFiles]: Buffer };

const names = ['ca', 'cert', 'key'] as const;

/** Messages name a file by its role, because its setting has different names in kvraft.json, in redis.conf and on the command line. */
const ROLES = { ca: 'the TLS CA file', cert: 'the TLS certificate file', key: 'the TLS key file' } as const;

const describe = (files: TlsFiles, name: keyof TlsFiles): string => `${ROLES[name]} ${files[name]}`;

/** The minimum interval between checks for changed files. */
const READ_EVERY_MS = 1_000;

const DAY_MS = 86_400_000;
/** Warn when no more than this fraction of a certificate's lifetime remains. */
const LAST_PART = 1 / 10;

/**
 * The files that have taken the place of configured ones, by role and configured path. It is shared, because a server opens the same
 * files for its port and for each kind of outgoing connection, and none of them must keep a certificate that is about to expire.
 */
const replacements = new Map<string, { readonly path: string; readonly asGiven: string }>();

/**
 * Certificates and keys that can be renewed at run time. The files are reread when a connection is opened.
 * While they are invalid, the previous contents stay in use.
 */
export class KeyFiles {
  readonly #configured: TlsFiles;
  readonly #clock: Clock;
  readonly #logger: FailureLog;
  readonly #reasons: ReasonLog;
  #keys: Keys;
  #readMs: number;

  /** Throws `INVALID_CONFIG` if the files are unreadable or invalid. */
  constructor(files: TlsFiles, clock: Clock, logger: Logger) {
    this.#configured = files;
    this.#clock = clock;
    this.#logger = FailureLog.of(logger, clock);
    this.#reasons = new ReasonLog(clock);
    this.#keys = load(this.files, readAll(this.files));
    this.#readMs = clock.monotonicMs();
    this.#watchExpiry();
  }

  /** The paths in effect. */
  get files(): TlsFiles {
    return { ...this.#configured, ...this.#replaced('path') };
  }

  /** The paths that have replaced configured ones, as they were given to `replace`. */
  get replacedFiles(): TlsFiles {
    return this.#replaced('asGiven');
  }

  /**
   * Reads these files at once, and from now on in the place of the configured ones, in the whole thread. Throws `INVALID_CONFIG`, and
   * changes nothing, if they are unreadable or invalid, or if one has no configured file to replace.
   */
  replace(changes: TlsFiles, directory: string): void {
    const changed = names.flatMap((name) => {
      const asGiven = changes[name];
      if (asGiven === undefined) return [];
      if (this.#configured[name] === undefined) throw misconfigured(`${ROLES[name]} is not configured`);
      return { name, asGiven, path: resolve(directory, asGiven) };
    });
    const files = { ...this.files, ...Object.fromEntries(changed.map(({ name, path }) => [name, path])) };
    this.#keys = load(files, readAll(files));
    for (const { name, ...file } of changed) replacements.set(`${name} ${this.#configured[name]}`, file);
  }

  #replaced(form: 'path' | 'asGiven'): TlsFiles {
    const files: { -readonly [Name in keyof TlsFiles]: string } = {};
    for (const name of names) {
      const file = replacements.get(`${name} ${this.#configured[name]}`);
      if (file !== undefined) files[name] = file[form];
    }
    return files;
  }

  /** The wall-clock time at which the local certificate expires, or null if there is none. */
  get expiresAtMs(): number | null {
    return this.current().validities.find(({ file }) => file === 'cert')?.validToMs ?? null;
  }

  /** Returns the keys to use for a new connection. */
  current(): Keys {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#readMs >= READ_EVERY_MS) {
      this.#readMs = nowMs;
      this.#renew();
      this.#watchExpiry();
    }
    return this.#keys;
  }

  #renew(): void {
    try {
      const pems = readAll(this.files);
      if (names.some((name) => !isSame(pems[name], this.#keys.pems[name]))) {
        this.#keys = load(this.files, pems);
        this.#logger.info({}, 'reloaded the TLS files: new connections use them');
      }
      this.#logger.succeeded('tls-files');
    } catch (error) {
      this.#logger.failed(
        'tls-files',
        `the changed TLS files are invalid, keeping the previous ones: ${messageOf(error)}`,
      );
    }
  }

  /** Warns once a day if the local certificate has expired or is about to. */
  #watchExpiry(): void {
    const { certificate } = this.#keys;
    if (certificate === null) return;
    const { validFrom, validTo } = certificate;
    const leftMs = timeOf(validTo) - this.#clock.wallMs();
    if (leftMs > LAST_PART * (timeOf(validTo) - timeOf(validFrom))) return;
    const fault = leftMs < 0 ? 'has expired and will be rejected' : 'expires soon';
    const message = `${describe(this.files, 'cert')}, valid until ${validTo}, ${fault}: renew it`;
    const daysLeft = Math.floor(leftMs / DAY_MS);
    if (this.#reasons.shouldLog('expiry', `${message} ${daysLeft}`)) this.#logger.warn({}, message);
  }
}

function load(files: TlsFiles, pems: Pems): Keys {
  const certificate = check(files, pems);
  const authorities = pems.ca === undefined ? [] : certificatesIn(pems.ca);
  return { pems, context: contextOf(pems), certificate, authorities, validities: validitiesOf(pems) };
}

function readAll(files: TlsFiles): Pems {
  const read = (name: keyof TlsFiles): Pems => {
    const file = files[name];
    if (file === undefined) return {};
    try {
      return { [name]: readPem(file) };
    } catch (cause) {
      throw misconfigured(`cannot read ${ROLES[name]}: ${messageOf(cause)}`, cause);
    }
  };
  return { ...read('ca'), ...read('cert'), ...read('key') };
}

/**
 * Validates the files and returns the local certificate. Throws `INVALID_CONFIG` with a clearer message than OpenSSL's.
 */
function check(files: TlsFiles, { ca, cert, key }: Pems): X509Certificate | null {
  if (ca !== undefined) certificateIn(ca, describe(files, 'ca'));
  if (cert === undefined && key === undefined) return null;
  if (cert === undefined || key === undefined)
    throw misconfigured('tls.cert and tls.key must be set together');
  const certificate = certificateIn(cert, describe(files, 'cert'));
  if (certificate.checkPrivateKey(keyIn(key, describe(files, 'key')))) return certificate;
  throw misconfigured(`${describe(files, 'key')} does not match the certificate in ${files.cert}`);
}

/** The files must have passed `check`. Of several issuers, as after the renewal of a CA, the one that lasts longest counts. */
function validitiesOf({ ca, cert }: Pems): Validity[] {
  const chain = cert === undefined ? [] : certificatesIn(cert);
  const validity = (file: Validity['file'], { validFrom, validTo }: X509Certificate): Validity => ({
    file,
    validFromMs: timeOf(validFrom),
    validToMs: timeOf(validTo),
  });
  const issuers = (ca === undefined ? [] : certificatesIn(ca))
    .filter((issuer) => issuer.ca && chain.some((certificate) => certificate.checkIssued(issuer)))
    .map((issuer) => validity('ca', issuer))
    .toSorted((a, b) => b.validToMs - a.validToMs);
  return [...chain.slice(0, 1).map((own) => validity('cert', own)), ...issuers.slice(0, 1)];
}

/** Returns the first certificate, but parses all of them, because OpenSSL silently skips truncated CA certificates. */
function certificateIn(pem: Buffer, source: string): X509Certificate {
  try {
    return certificatesIn(pem)[0] as X509Certificate;
  } catch (cause) {
    throw misconfigured(`${source} contains no PEM certificate, or a truncated one`, cause);
  }
}

function keyIn(pem: Buffer, source: string): KeyObject {
  try {
    return createPrivateKey(pem);
  } catch (cause) {
    throw misconfigured(`${source} contains no unencrypted PEM private key`, cause);
  }
}

function contextOf(pems: Pems): SecureContext {
  try {
    return createSecureContext(pems);
  } catch (cause) {
    throw misconfigured(`the TLS certificates cannot be used: ${messageOf(cause)}`, cause);
  }
}

const isSame = (a: Buffer | undefined, b: Buffer | undefined): boolean =>
  a === undefined || b === undefined ? a === b : a.equals(b);
