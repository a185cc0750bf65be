/** The security settings of the configuration: TLS, the cluster secret, the initial users and the audit log. */

import { resolve } from 'node:path';
import type { TlsFiles } from '../../common/tls/tls-files.ts';
import { tlsModes, type TlsSettings } from '../../common/tls/tls-mode.ts';
import { ConfigFields, Variables, type TopFields, type Environment } from './fields.ts';

/** The TLS settings of a cluster, with absolute paths. */
export interface TlsConfig extends Required<TlsSettings> {
  /** Whether clients must also present a certificate. */
  readonly clientCertAuth: boolean;
}

/** Returns null if TLS is not configured. Relative paths are resolved against `directory`. */
export function parseTls(top: TopFields, directory: string): TlsConfig | null {
  const fields = top.object('tls', ['cert', 'key', 'ca'], ['clientCertAuth', 'mode']);
  if (fields === null) return null;
  const tls = { ...parseTlsFiles(fields, directory), clientCertAuth: fields.flag('clientCertAuth', false) };
  fields.done();
  return tls;
}

/** Reads the mode and the certificate, key and CA paths. All three files are required, because servers use mutual TLS with one another. */
export function parseTlsFiles(fields: ConfigFields, directory: string): Required<TlsSettings> {
  const file = (name: string): string => {
    const path = fields.path(name, '');
    if (path === '') throw fields.fault(name, 'required setting is missing: give the path of a PEM file');
    return resolve(directory, path);
  };
  return {
    cert: file('cert'),
    key: file('key'),
    ca: file('ca'),
    mode: fields.choice('mode', tlsModes, 'require'),
  };
}

/**
 * The TLS files that a client needs. The certificate and key are included only if clients must present a certificate.
 * Null in the mode `allow`, in which other servers may not have TLS.
 */
export const clientFiles = ({ mode, clientCertAuth, ca, cert, key }: TlsConfig): TlsFiles | null =>
  mode === 'allow' ? null : clientCertAuth ? { ca, cert, key } : { ca };

/** The shared secret with which servers authenticate one another, independently of certificates. */
export interface SecretConfig {
  /** The absolute path of the secret file, or null if the configuration contains the secret itself. */
  readonly file: string | null;
  readonly text: string;
  /** The source of the secret, as named in messages. */
  readonly source: string;
  /** Whether servers reject peers that do not know the secret. */
  readonly isRequired: boolean;
}

/** Returns null if no secret is configured. Relative paths are resolved against `directory`. */
export function parseSecret(top: TopFields, directory: string): SecretConfig | null {
  const text = top.text('clusterSecret', '');
  const path = top.path('clusterSecretFile', '');
  const isRequired = top.flag('clusterSecretRequired', true);
  if (text !== '' && path !== '')
    throw top.fault('clusterSecretFile', 'conflicts with clusterSecret: set only one of them');
  if (text !== '') return { file: null, text, source: 'clusterSecret', isRequired };
  if (path === '') {
    if (isRequired && top.isSet('clusterSecretRequired'))
      top.warn('clusterSecretRequired', 'has no effect without clusterSecretFile or clusterSecret');
    return null;
  }
  const file = resolve(directory, path);
  return { file, text: '', source: `clusterSecretFile: ${file}`, isRequired };
}

/**
 * Reads the secret from the environment, for callers without a configuration. Relative paths are resolved
 * against the working directory.
 */
export const secretOfEnvironment = (environment: Environment): SecretConfig | null =>
  parseSecret(new ConfigFields('the environment', '', {}, new Variables(environment)), '');

/** Returns null if the setting is absent. A relative path is resolved against `directory`. */
export function parseInitialUsers(top: TopFields, directory: string): string | null {
  const path = top.path('initialUsersFile', '');
  return path === '' ? null : resolve(directory, path);
}

/** The settings of the audit log, which records actions of clients and operators. */
export interface AuditConfig {
  /** The absolute path of the audit log. */
  readonly file: string;
  /** The path as written in the configuration. */
  readonly fileAsNamed: string;
  /** The key prefixes for which every read, or every write, is recorded. */
  readonly reads: readonly string[];
  readonly writes: readonly string[];
}

const PREFIXES_MAX = 100;

/** Returns null if no audit log is configured. Relative paths are resolved against `directory`. */
export function parseAudit(top: TopFields, directory: string): AuditConfig | null {
  const fields = top.object('auditLog', ['file'], ['reads', 'writes']);
  if (fields === null) return null;
  const file = fields.path('file', '');
  if (file === '') throw fields.fault('file', 'required setting is missing: give the path of the audit log');
  // Keys are bytes, one per character.
  const prefixes = (name: string): string[] =>
    fields.texts(name, PREFIXES_MAX).map((prefix) => Buffer.from(prefix).toString('latin1'));
  const audit = {
    file: resolve(directory, file),
    fileAsNamed: file,
    reads: prefixes('reads'),
    writes: prefixes('writes'),
  };
  fields.done();
  return audit;
}
