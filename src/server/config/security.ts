/** The settings `tls` and `auditLog`. */
import { resolve } from 'node:path';
import type { TlsFiles } from '../../common/tls/tls-files.ts';
import { tlsModes, type TlsSettings } from '../../common/tls/tls-mode.ts';
import type { ConfigFields } from './fields.ts';
import type { AuditInput } from './input.ts';

type TlsFileSettings = Required<Omit<TlsSettings, 'checksHost'>>;

/** The TLS settings of a cluster, with absolute paths. */
export interface TlsConfig extends TlsFileSettings {
  /** Whether clients must also present a certificate. */
  readonly clientCertAuth: boolean;
}

export function readTls(top: ConfigFields, name: string): TlsConfig | undefined {
  const fields = top.object(name, ['cert', 'key', 'ca'], ['clientCertAuth', 'mode']);
  if (fields === null) return undefined;
  const tls = { ...parseTlsFiles(fields), clientCertAuth: fields.flag('clientCertAuth') ?? false };
  fields.done();
  return tls;
}

export function readReplicationTls(top: ConfigFields, name: string): Required<TlsFiles> | undefined {
  const fields = top.object(name, ['cert', 'key', 'ca'], []);
  if (fields === null) return undefined;
  const { cert, key, ca } = parseTlsFiles(fields);
  fields.done();
  return { cert, key, ca };
}

/** Reads the mode and the certificate, key and CA paths. All three files are required, because servers use mutual TLS with one another. */
export function parseTlsFiles(fields: ConfigFields): TlsFileSettings {
  const file = (name: string): string => {
    const path = fields.absolutePath(name);
    if (path === undefined)
      throw fields.fault(name, 'required setting is missing: give the path of a PEM file');
    return path;
  };
  return {
    cert: file('cert'),
    key: file('key'),
    ca: file('ca'),
    mode: fields.choice('mode', tlsModes) ?? 'require',
  };
}

/**
 * The TLS files that a client needs. The certificate and key are included only if clients must present a certificate.
 * Null in the mode `allow`, in which other servers may not have TLS.
 */
export const clientFiles = ({ mode, clientCertAuth, ca, cert, key }: TlsConfig): TlsFiles | null =>
  mode === 'allow' ? null : clientCertAuth ? { ca, cert, key } : { ca };

/** The settings of the audit log, which records actions of clients and operators. */
export interface AuditConfig {
  /** The absolute path of the audit log. */
  readonly file: string;
  /** The key prefixes for which every read, or every write, is recorded. */
  readonly reads: readonly string[];
  readonly writes: readonly string[];
}

export const AUDIT_PREFIXES_MAX = 100;

/** A relative path stays relative, so that a joining server gets its own file. */
export function readAuditLog(top: ConfigFields, name: string): AuditInput | undefined {
  const fields = top.object(name, ['file'], ['reads', 'writes']);
  if (fields === null) return undefined;
  const file = fields.path('file') ?? '';
  if (file === '') throw fields.fault('file', 'required setting is missing: give the path of the audit log');
  const [reads = [], writes = []] = ['reads', 'writes'].map((list) => fields.texts(list, AUDIT_PREFIXES_MAX));
  fields.done();
  return { file, reads, writes };
}

/** Resolves the path against `directory`, and converts the prefixes to keys, which have one byte per character. */
export function auditConfig({ file, reads = [], writes = [] }: AuditInput, directory: string): AuditConfig {
  const keyOf = (prefix: string): string => Buffer.from(prefix).toString('latin1');
  return { file: resolve(directory, file), reads: reads.map(keyOf), writes: writes.map(keyOf) };
}
