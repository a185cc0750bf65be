/**
 * The CAs in a cluster's directory. `ca.pem` issues certificates. During a rotation, `next.pem` is trusted before it issues any, and
 * `previous.pem` until no server has a certificate from it.
 */
import type { X509Certificate } from 'node:crypto';
import { existsSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { invalid } from '../../common/errors.ts';
import { certificatesIn, isIssuedBy } from '../../common/tls/certificates.ts';
import { Authority, keyText } from './authority.ts';
import { readText } from './bundles.ts';
import { authorityDirectory, replace } from './cluster-directory.ts';

const CLIENTS_READY = 'clients-ready';

export class Authorities {
  readonly #directory: string;

  constructor(root: string) {
    this.#directory = authorityDirectory(root);
    if (!existsSync(this.#directory)) {
      const message = `${this.#directory} does not exist: use --dir to name the directory that kvraft init --secure wrote`;
      throw invalid(message);
    }
    // A switch was interrupted between its two files.
    if (this.#has('next.pem') && !this.#has('next.key')) this.#rename('next.pem', 'ca.pem');
  }

  get phase(): 'single' | 'announced' | 'switched' {
    return this.#has('next.pem') ? 'announced' : this.#has('previous.pem') ? 'switched' : 'single';
  }

  get issuer(): Authority {
    return Authority.read(join(this.#directory, 'ca.pem'), join(this.#directory, 'ca.key'));
  }

  /** Clients get their certificates from it as soon as it is announced, so that they need to be updated only once. */
  get clientIssuer(): Authority {
    if (this.phase !== 'announced') return this.issuer;
    return Authority.read(join(this.#directory, 'next.pem'), join(this.#directory, 'next.key'));
  }

  /** The certificate of the CA that issues. */
  get current(): string {
    return readText(this.#directory, 'ca.pem');
  }

  /** The contents of `ca.pem` for servers and clients. */
  get trusted(): string {
    const files = ['previous.pem', 'ca.pem', 'next.pem'].filter((name) => this.#has(name));
    return [...new Set(files.map((name) => readText(this.#directory, name)))].join('');
  }

  hasIssued(certificate: X509Certificate, pem = this.trusted): boolean {
    return certificatesIn(pem).some((authority) => isIssuedBy(certificate, authority));
  }

  async announce(): Promise<void> {
    rmSync(join(this.#directory, CLIENTS_READY), { force: true });
    const authority = await Authority.create();
    replace(this.#directory, 'next.key', keyText(authority.key));
    replace(this.#directory, 'next.pem', authority.certificateText);
  }

  /** Whether the operator has been told to update the clients, whose directories are ready for the announced CA. */
  get areClientsReady(): boolean {
    return this.#has(CLIENTS_READY);
  }

  clientsAreReady(): void {
    replace(this.#directory, CLIENTS_READY, '');
  }

  /** Destroys the key of the old CA. */
  switch(): void {
    replace(this.#directory, 'previous.pem', this.current);
    this.#rename('next.key', 'ca.key');
    this.#rename('next.pem', 'ca.pem');
  }

  /** Trusts the CA of an adopted cluster, as if a rotation had switched from it. */
  succeed(pem: string): void {
    replace(this.#directory, 'previous.pem', `${pem.trimEnd()}\n`);
  }

  retire(): void {
    rmSync(join(this.#directory, CLIENTS_READY), { force: true });
    rmSync(join(this.#directory, 'previous.pem'));
  }

  #has(name: string): boolean {
    return existsSync(join(this.#directory, name));
  }

  #rename(from: string, to: string): void {
    renameSync(join(this.#directory, from), join(this.#directory, to));
  }
}
