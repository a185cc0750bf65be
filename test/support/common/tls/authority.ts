import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { generate } from 'selfsigned';

const DAY_MS = 86_400_000;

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
  readonly #ca: { readonly cert: string; readonly key: string };

  private constructor(directory: string, ca: { readonly cert: string; readonly key: string }) {
    this.directory = directory;
    this.#ca = ca;
  }

  /** Creates a CA, and its directory if needed. */
  static async create(directory: string): Promise<Authority> {
    mkdirSync(directory, { recursive: true });
    const { cert, private: key } = await generate([{ name: 'commonName', value: 'authority' }], {
      keyType: 'ec',
      algorithm: 'sha256',
      extensions: [{ name: 'basicConstraints', cA: true, critical: true }],
    });
    writeFileSync(join(directory, 'ca.pem'), cert);
    return new Authority(directory, { cert, key });
  }

  /** Writes a certificate and its key as `<name>.pem` and `<name>.key`, overwriting existing files. */
  async issue(name: string, { hosts = [], expired = false, expiresAtMs }: Issue = {}): Promise<IssuedFiles> {
    const fromMs = Date.now() - 2 * DAY_MS;
    const altNames = hosts.map((host) =>
      /^[\d.]+$/.test(host) ? { type: 7 as const, ip: host } : { type: 2 as const, value: host },
    );
    const { cert, private: key } = await generate([{ name: 'commonName', value: name }], {
      keyType: 'ec',
      algorithm: 'sha256',
      ca: this.#ca,
      notBeforeDate: new Date(fromMs),
      notAfterDate: new Date(expiresAtMs ?? fromMs + (expired ? 1 : 30) * DAY_MS),
      extensions: [
        { name: 'basicConstraints', cA: false, critical: true },
        ...(altNames.length === 0 ? [] : [{ name: 'subjectAltName' as const, altNames }]),
      ],
    });
    const files = {
      ca: join(this.directory, 'ca.pem'),
      cert: join(this.directory, `${name}.pem`),
      key: join(this.directory, `${name}.key`),
    };
    writeFileSync(files.cert, cert);
    writeFileSync(files.key, key);
    return files;
  }
}
