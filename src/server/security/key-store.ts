/** Lets an administrator replace a running server's certificate, CAs and cluster secret (docs/adr/0072-managed-servers.md). */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { lstatSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { replaceFiles } from '../../base/replace-file.ts';
import { hasCode, invalid, KvraftError, messageOf } from '../../common/errors.ts';
import { decodeLeniently } from '../../common/input/text.ts';
import {
  certificatesIn,
  GENERATED_CA_NAME,
  hostsOf,
  isIssuedBy,
  timeOf,
} from '../../common/tls/certificates.ts';
import type { ClusterKeys } from '../../replication/net/tcp-sockets.ts';
import type { ClusterConfig } from '../config/config.ts';
import { secretNamesIn } from './cluster-secret.ts';

/** Holds the time of the last change to the keys in its directory, so that an outdated copy never replaces newer ones. */
export const KEYS_VERSION_FILE = 'keys-version';
const PUBLIC_FILE = 0o644;

/** What a server uses for new connections. It contains nothing secret. */
export interface KeyReport {
  readonly server: number;
  readonly version: number;
  readonly certificate: string;
  /** The fingerprints of the trusted CAs. */
  readonly authorities: readonly string[];
  /** See `SecretKey.name`. */
  readonly secrets: readonly string[];
}

/** The new contents of the files. */
export interface KeyChange {
  readonly version: number;
  readonly cert?: string | undefined;
  readonly key?: string | undefined;
  readonly ca?: string | undefined;
  readonly secret?: string | undefined;
}

export type Rotation = 'secret' | 'ca';

export function readKeysVersion(directory: string): number {
  try {
    return Number(readFileSync(join(directory, KEYS_VERSION_FILE), 'utf8')) || 0;
  } catch (error) {
    if (hasCode(error, 'ENOENT')) return 0;
    throw error;
  }
}

export interface KeyStoreSetup extends ClusterKeys {
  readonly config: ClusterConfig;
  readonly serverId: number;
  readonly host: string;
  readonly nowMs: () => number;
}

export class KeyStore {
  readonly #setup: KeyStoreSetup;
  /** The CAs and secrets that were trusted at the last check. */
  #trusted: readonly string[];

  constructor(setup: KeyStoreSetup) {
    this.#setup = setup;
    this.#trusted = this.#trust;
  }

  /** The rotations that have begun: the server trusts an old and a new secret, or two generated CAs. */
  get rotations(): Rotation[] {
    const { tls, secret } = this.#setup;
    const generated = tls?.keys.authorities.filter(({ subject }) =>
      subject.startsWith(`CN=${GENERATED_CA_NAME} `),
    );
    return [
      ...((secret?.current().length ?? 0) > 1 ? (['secret'] as const) : []),
      ...((generated?.length ?? 0) > 1 ? (['ca'] as const) : []),
    ];
  }

  /** Whether a CA or a secret has been withdrawn since the last call. Connections that used it must then be closed. */
  takeWithdrawal(): boolean {
    const before = this.#trusted;
    this.#trusted = this.#trust;
    return before.some((name) => !this.#trusted.includes(name));
  }

  report(): KeyReport {
    const { serverId, config, tls, secret } = this.#setup;
    if (tls === null)
      throw invalid('this server does not use TLS, so its keys cannot be managed from a client');
    return {
      server: serverId,
      version: readKeysVersion(dirname(config.file)),
      certificate: tls.keys.certificate?.toString() ?? '',
      authorities: tls.keys.authorities.map(({ fingerprint256 }) => fingerprint256),
      secrets: secret?.current().map(({ name }) => name) ?? [],
    };
  }

  /** The text of the configuration, from which the directory of another server gets its settings. */
  configuration(): string {
    const { file, secret } = this.#setup.config;
    if (secret?.file === null)
      throw invalid('the configuration contains the cluster secret: move that to a file');
    return decodeLeniently(file, readFileSync(file));
  }

  /** Writes the files, which the server reloads within a second. Changes nothing if they would cut it off from the others. */
  change(change: KeyChange): void {
    const { config, serverId } = this.#setup;
    const { tls, secret, file } = config;
    this.#check(change);
    const writes = [
      [change.secret, secret?.file, PRIVATE_FILE],
      [change.ca, tls?.ca, PUBLIC_FILE],
      [change.key, tls?.key, PRIVATE_FILE],
      [change.cert, tls?.cert, PUBLIC_FILE],
      [`${change.version}\n`, join(dirname(file), KEYS_VERSION_FILE), PUBLIC_FILE],
    ] as const;
    const wanted = writes.flatMap(([text, path, mode]) =>
      text === undefined ? [] : { text, path: path ?? '', mode },
    );
    for (const { path } of wanted)
      if (path === '' || lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink() === true)
        throw invalid(`server ${serverId} gets ${path || 'its secret'} from other software: change it there`);
    try {
      replaceFiles(wanted);
    } catch (cause) {
      const advice = hasCode(cause, 'ENOSPC')
        ? 'free some space'
        : 'run "sudo kvraft install" on its machine, or mount its directory writable';
      throw new KvraftError(
        'INVALID_ARGUMENT',
        `server ${serverId} cannot write its files (${messageOf(cause)}): ${advice}`,
        { cause },
      );
    }
  }

  get #trust(): string[] {
    const { tls, secret } = this.#setup;
    return [
      ...(tls?.keys.authorities.map(({ fingerprint256 }) => fingerprint256) ?? []),
      ...(secret?.current().map(({ name }) => name) ?? []),
    ];
  }

  #check({ version, cert, key, ca, secret }: KeyChange): void {
    const { host, tls, nowMs } = this.#setup;
    const current = this.report();
    if (tls?.mode !== 'require') throw invalid('keys are sent only to a server that requires TLS');
    if (version < current.version) throw invalid('the server has newer keys');
    if (secret !== undefined && !secretNamesIn(secret).some((name) => current.secrets.includes(name)))
      throw invalid('the new cluster secrets must include a current one');
    if ((cert ?? key ?? ca) === undefined) return;
    const certificate = parsed(() => new X509Certificate(cert ?? current.certificate));
    const authorities = ca === undefined ? tls.keys.authorities : parsed(() => certificatesIn(ca));
    if (!authorities.some((authority) => isIssuedBy(certificate, authority)))
      throw invalid('no trusted CA has issued the certificate');
    if ((cert ?? key) === undefined) return;
    if (!parsed(() => certificate.checkPrivateKey(createPrivateKey(key ?? ''))))
      throw invalid('the key does not match the certificate');
    if (!hostsOf(certificate).includes(host.toLowerCase()))
      throw invalid(`the certificate is not for ${host}`);
    if (nowMs() < timeOf(certificate.validFrom) || nowMs() > timeOf(certificate.validTo))
      throw invalid("the certificate is not valid at the server's time: compare the clocks");
  }
}

function parsed<T>(parse: () => T): T {
  try {
    return parse();
  } catch {
    throw invalid('a certificate or key is not in PEM format');
  }
}
