/** The certificate authority (CA) of a generated cluster. All keys are ECDSA keys on P-256, and all files are PEM. */
// oxlint-disable-next-line import/no-unassigned-import -- The library needs this polyfill while it loads.
import 'reflect-metadata';
import * as x509 from '@peculiar/x509';
import {
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  randomBytes,
  webcrypto,
  X509Certificate,
  type KeyObject,
} from 'node:crypto';
import { readFileSync } from 'node:fs';
import { isIP } from 'node:net';
import { messageOf, misconfigured } from '../../common/errors.ts';
import { GENERATED_CA_NAME } from '../../common/tls/certificates.ts';

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
const CURVE = 'prime256v1';
const DAY_MS = 86_400_000;
const AUTHORITY_DAYS = 3_650;
/** A certificate is valid from this long ago, because the clocks of other machines can be behind. */
const BACKDATED_MS = 3_600_000;

export interface CertificateRequest {
  readonly commonName: string;
  /** The host names and addresses of a server. A client has none, and so cannot act as a server. */
  readonly hosts: readonly string[];
  readonly key: KeyObject;
  readonly days: number;
}

export const newKey = (): KeyObject => generateKeyPairSync('ec', { namedCurve: CURVE }).privateKey;

export const keyText = (key: KeyObject): string => key.export({ type: 'pkcs8', format: 'pem' });

export const readKey = (file: string): KeyObject => readPem(file, 'private key', createPrivateKey);

export const readCertificate = (file: string): X509Certificate =>
  readPem(file, 'certificate', (text) => new X509Certificate(text));

export class Authority {
  readonly key: KeyObject;
  readonly #certificate: x509.X509Certificate;

  private constructor(certificate: x509.X509Certificate, key: KeyObject) {
    this.#certificate = certificate;
    this.key = key;
  }

  static async create(): Promise<Authority> {
    const key = newKey();
    // The name is unique, so that a file can hold an old and a new CA while one replaces the other.
    const subject = nameOf(`${GENERATED_CA_NAME} ${randomBytes(4).toString('hex')}`);
    const certificate = await x509.X509CertificateGenerator.create({
      ...(await commonFields(key, key)),
      subject,
      issuer: subject,
      notAfter: new Date(Date.now() + AUTHORITY_DAYS * DAY_MS),
      extensions: [
        new x509.BasicConstraintsExtension(true, 0, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign, true),
        await x509.SubjectKeyIdentifierExtension.create(publicKeyOf(key)),
      ],
    });
    return new Authority(certificate, key);
  }

  /** Throws `INVALID_CONFIG` if the files cannot issue certificates. */
  static read(certificateFile: string, keyFile: string): Authority {
    const [certificate, key] = [readCertificate(certificateFile), readKey(keyFile)];
    if (!certificate.checkPrivateKey(key))
      throw misconfigured(`${keyFile} is not the key of ${certificateFile}`);
    if (key.asymmetricKeyDetails?.namedCurve !== CURVE)
      throw misconfigured(
        `${keyFile} is not a P-256 key: issue certificates with the tool that created this CA`,
      );
    if (Date.parse(certificate.validTo) <= Date.now())
      throw misconfigured(`${certificateFile} expired on ${certificate.validTo}: replace the CA`);
    return new Authority(new x509.X509Certificate(certificate.toString()), key);
  }

  get certificateText(): string {
    return textOf(this.#certificate);
  }

  /** Returns a certificate, which expires no later than the CA. */
  async issue({ commonName, hosts, key, days }: CertificateRequest): Promise<string> {
    const { clientAuth, serverAuth } = x509.ExtendedKeyUsage;
    const names = hosts.map((value) => ({ type: isIP(value) === 0 ? 'dns' : 'ip', value }) as const);
    const isServer = hosts.length > 0;
    const certificate = await x509.X509CertificateGenerator.create({
      ...(await commonFields(key, this.key)),
      subject: nameOf(commonName),
      issuer: this.#certificate.subjectName,
      notAfter: new Date(Math.min(Date.now() + days * DAY_MS, this.#certificate.notAfter.getTime())),
      extensions: [
        new x509.BasicConstraintsExtension(false, undefined, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
        // Servers connect to each other, so they are clients too.
        new x509.ExtendedKeyUsageExtension(isServer ? [serverAuth, clientAuth] : [clientAuth]),
        await x509.SubjectKeyIdentifierExtension.create(publicKeyOf(key)),
        await x509.AuthorityKeyIdentifierExtension.create(publicKeyOf(this.key)),
        ...(isServer ? [new x509.SubjectAlternativeNameExtension(names)] : []),
      ],
    });
    return textOf(certificate);
  }
}

function readPem<T>(file: string, what: string, parse: (text: string) => T): T {
  let text: string;
  try {
    text = readFileSync(file, 'utf8');
  } catch (error) {
    throw misconfigured(`cannot read ${file}: ${messageOf(error)}`);
  }
  try {
    return parse(text);
  } catch {
    throw misconfigured(`${file} is not an unencrypted ${what} in PEM format`);
  }
}

const nameOf = (commonName: string): x509.Name => new x509.Name([{ CN: [{ utf8String: commonName }] }]);

const textOf = (certificate: x509.X509Certificate): string => `${certificate.toString('pem').trimEnd()}\n`;

const publicKeyOf = (key: KeyObject): x509.PublicKey =>
  new x509.PublicKey(createPublicKey(key).export({ type: 'spki', format: 'pem' }));

/** The library chooses a random serial number. */
async function commonFields(subjectKey: KeyObject, issuerKey: KeyObject) {
  const der = issuerKey.export({ type: 'pkcs8', format: 'der' });
  return {
    notBefore: new Date(Date.now() - BACKDATED_MS),
    publicKey: publicKeyOf(subjectKey),
    signingAlgorithm: ALGORITHM,
    signingKey: await webcrypto.subtle.importKey('pkcs8', der, ALGORITHM, false, ['sign']),
  };
}
