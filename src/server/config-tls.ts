import { resolve } from 'node:path';
import type { TlsFiles } from '../tls/tls-files.ts';
import type { ConfigFields, TopFields } from './config-fields.ts';

/** The TLS settings of a cluster, with absolute paths. */
export interface TlsConfig extends Required<TlsFiles> {
  /** Whether clients must also present a certificate. */
  readonly clientCertAuth: boolean;
}

/** Returns null if TLS is not configured. Relative paths are resolved against `directory`. */
export function parseTls(top: TopFields, directory: string): TlsConfig | null {
  const fields = top.object('tls', ['cert', 'key', 'ca']);
  if (fields === null) return null;
  const tls = { ...parseTlsFiles(fields, directory), clientCertAuth: fields.flag('clientCertAuth', false) };
  fields.done();
  return tls;
}

/** Reads the certificate, key and CA paths. All three are required, because servers use mutual TLS with one another. */
export function parseTlsFiles(fields: ConfigFields, directory: string): Required<TlsFiles> {
  const file = (name: string): string => {
    const path = fields.path(name, '');
    if (path === '') throw fields.fault(name, 'required setting is missing: give the path of a PEM file');
    return resolve(directory, path);
  };
  return { cert: file('cert'), key: file('key'), ca: file('ca') };
}

/**
 * The TLS files that a client needs. The certificate and key are included only if clients must present a certificate.
 */
export const clientFiles = ({ clientCertAuth, ca, cert, key }: TlsConfig): TlsFiles =>
  clientCertAuth ? { ca, cert, key } : { ca };
