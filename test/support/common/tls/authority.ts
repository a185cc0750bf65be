// oxlint-disable-next-line import/no-unassigned-import -- The library needs this polyfill while it loads.
import 'reflect-metadata';
import * as x509 from '@peculiar/x509';
import { KeyObject, webcrypto } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const DAY_MS = 86_400_000;
const ECDSA = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
const RSA = {
  name: 'RSASSA-PKCS1-v1_5',
  modulusLength: 2_048,
  publicExponent: new Uint8Array([1, 0, 1]),
  hash: 'SHA-256',
};
const CA_NAME = [{ CN: ['authority'] }];

export interface Issue {
  /** Host names and IP addresses. */
  readonly hosts?: readonly string[];
  /** Issue a certificate that has already expired. */
  readonly expired?: boolean;
  /** The wall-clock time of the expiry, which is rounded down to a second. Overrides `expired`. */
  readonly expiresAtMs?: number;
}

/** File paths, in the form of the `tls` configuration. */
export interface IssuedFiles {
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** A test CA that writes the certificates that it signs to a directory. */
export class Authority {
  readonly directory: string;
  readonly #key: webcrypto.CryptoKey;

  private constructor(directory: string, key: webcrypto.CryptoKey) {
    this.directory = directory;
    this.#key = key;
  }

  /** Creates a CA, and its directory if needed. */
  static async create(directory: string): Promise<Authority> {
    mkdirSync(directory, { recursive: true });
    const keys = await newKeys(ECDSA);
    const certificate = await x509.X509CertificateGenerator.createSelfSigned({
      name: CA_NAME,
      keys,
      signingAlgorithm: ECDSA,
      extensions: [new x509.BasicConstraintsExtension(true, undefined, true)],
    });
    writeFileSync(join(directory, 'ca.pem'), certificate.toString('pem'));
    return new Authority(directory, keys.privateKey);
  }

  /** Writes a certificate and its key as `<name>.pem` and `<name>.key`, overwriting existing files. */
  async issue(name: string, { hosts = [], expired = false, expiresAtMs }: Issue = {}): Promise<IssuedFiles> {
    const fromMs = Date.now() - 2 * DAY_MS;
    const { publicKey, privateKey } = await newKeys(ECDSA);
    const certificate = await x509.X509CertificateGenerator.create({
      subject: [{ CN: [name] }],
      issuer: CA_NAME,
      publicKey,
      signingKey: this.#key,
      signingAlgorithm: ECDSA,
      notBefore: new Date(fromMs),
      notAfter: new Date(expiresAtMs ?? fromMs + (expired ? 1 : 30) * DAY_MS),
      extensions: leafExtensions(hosts),
    });
    const files = {
      ca: join(this.directory, 'ca.pem'),
      cert: join(this.directory, `${name}.pem`),
      key: join(this.directory, `${name}.key`),
    };
    writeFileSync(files.cert, certificate.toString('pem'));
    writeFileSync(files.key, keyText(privateKey));
    return files;
  }
}

/** Returns a self-signed RSA certificate and its key, in PEM format. */
export async function selfSignedRsa(host: string): Promise<{ cert: string; key: string }> {
  const keys = await newKeys(RSA);
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    name: [{ CN: [host] }],
    keys,
    signingAlgorithm: RSA,
    extensions: leafExtensions([host]),
  });
  return { cert: certificate.toString('pem'), key: keyText(keys.privateKey) };
}

const newKeys = (algorithm: typeof ECDSA | typeof RSA): Promise<webcrypto.CryptoKeyPair> =>
  webcrypto.subtle.generateKey(algorithm, true, ['sign', 'verify']);

const keyText = (key: webcrypto.CryptoKey): string =>
  KeyObject.from(key).export({ type: 'pkcs8', format: 'pem' });

function leafExtensions(hosts: readonly string[]): x509.Extension[] {
  const names = hosts.map((value) => ({ type: /^[\d.]+$/.test(value) ? 'ip' : 'dns', value }) as const);
  return [
    new x509.BasicConstraintsExtension(false, undefined, true),
    ...(names.length === 0 ? [] : [new x509.SubjectAlternativeNameExtension(names)]),
  ];
}
