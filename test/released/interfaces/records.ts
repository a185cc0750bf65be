/**
 * Reads and writes the interface records of all releases. `<release>/interfaces/hashes.json` lists the files of a
 * release, each with the SHA-256 of its whole text. The directory has their differences from the previous release,
 * and omits the files that have none.
 */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { formOf } from './differences.ts';

const HASHES = 'hashes.json';

const hashOf = (text: string): string => createHash('sha256').update(text).digest('hex');

/** Formats the text of a file before it is written. */
type Format = (file: string, text: string) => Promise<string>;

export class Records {
  readonly #directory: string;

  /** `directory` contains the directories of the releases. */
  constructor(directory: string) {
    this.#directory = directory;
  }

  /** The recorded releases, oldest first. */
  releases(): string[] {
    return readdirSync(this.#directory)
      .filter((name) => existsSync(this.#path(name, HASHES)))
      .sort((a, b) => Number(a) - Number(b));
  }

  filesOf(release: string): string[] {
    return Object.keys(this.#hashesOf(release));
  }

  /** Returns the whole text of a file. Throws if that does not have its hash. */
  read(release: string, file: string): string {
    const text = this.#wholeOf(release, file);
    if (hashOf(text) !== this.#hashesOf(release)[file])
      throw new Error(`${file} of release ${release} does not have its hash; see test/released/README.md`);
    return text;
  }

  /** Only the newest release can be written, because later ones would change with it. */
  async write(release: string, file: string, text: string, format: Format): Promise<void> {
    if (this.releases().some((other) => Number(other) > Number(release)))
      throw new Error(`release ${release} is not the newest recorded release`);
    const [form, path] = [formOf(file), this.#path(release, file)];
    const previous = this.#wholeOf(previousOf(release), file);
    const difference = form.differenceOf(previous, text);
    mkdirSync(dirname(path), { recursive: true });
    if (form.wholeOf(previous, difference) === previous) rmSync(path, { force: true });
    else writeFileSync(path, await format(path, difference));
    this.#saveHash(release, file);
  }

  /** Updates the hashes after a correction. Returns the files whose whole text has changed. */
  rehash(): string[] {
    const changed: string[] = [];
    for (const release of this.releases())
      for (const [file, hash] of Object.entries(this.#hashesOf(release)))
        if (hash !== hashOf(this.#wholeOf(release, file))) {
          this.#saveHash(release, file);
          changed.push(`${release}/interfaces/${file}`);
        }
    return changed;
  }

  /** Returns an empty text if no release up to this one has the file. */
  #wholeOf(release: string, file: string): string {
    if (release === '0') return '';
    const [previous, path] = [this.#wholeOf(previousOf(release), file), this.#path(release, file)];
    return existsSync(path) ? formOf(file).wholeOf(previous, readFileSync(path, 'utf8')) : previous;
  }

  #hashesOf(release: string): Readonly<Record<string, string>> {
    const path = this.#path(release, HASHES);
    return existsSync(path) ? (JSON.parse(readFileSync(path, 'utf8')) as Record<string, string>) : {};
  }

  #saveHash(release: string, file: string): void {
    const hashes = { ...this.#hashesOf(release), [file]: hashOf(this.#wholeOf(release, file)) };
    writeFileSync(this.#path(release, HASHES), `${JSON.stringify(hashes, Object.keys(hashes).sort(), 2)}\n`);
  }

  #path(release: string, file: string): string {
    return join(this.#directory, release, 'interfaces', file);
  }
}

const previousOf = (release: string): string => String(Number(release) - 1);
