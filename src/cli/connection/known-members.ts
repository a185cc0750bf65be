/**
 * Commands remember the members of a cluster, so that they still find it once the configured servers have been replaced. This needs
 * TLS with the cluster's own CA, because another program can take over an address, and must not receive credentials.
 */
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { replaceFile } from '../../base/replace-file.ts';
import { addressText, parseAddress, type ServerAddress } from '../../client/address.ts';
import { inHome } from '../../common/own-directories.ts';

const CLUSTERS_MAX = 32;

export class KnownMembers {
  readonly #file = inHome('.kvraft_members');
  readonly #given: readonly string[];
  readonly #key: string;

  constructor(given: readonly (string | ServerAddress)[], caFile: string) {
    this.#given = given.map((server) => addressText(parseAddress(server)));
    this.#key = [resolve(caFile), ...this.#given].join(' ');
  }

  /** The remembered members first, and then the other configured servers. */
  get servers(): string[] {
    return [...new Set([...(this.#read().get(this.#key) ?? []), ...this.#given])];
  }

  /** A failure to write is ignored, because the configured servers remain. */
  remember(members: readonly ServerAddress[]): void {
    const texts = members.map(addressText);
    const all = this.#read();
    const before = all.get(this.#key) ?? this.#given;
    if (this.#file === null || texts.length === 0 || texts.join() === before.join()) return;
    all.delete(this.#key);
    const entries = [...all, [this.#key, texts]].slice(-CLUSTERS_MAX);
    try {
      replaceFile(this.#file, `${JSON.stringify(entries)}\n`, PRIVATE_FILE);
    } catch {
      // The home directory can be read-only.
    }
  }

  #read(): Map<string, readonly string[]> {
    try {
      const entries = JSON.parse(readFileSync(this.#file ?? '', 'utf8')) as [string, string[]][];
      return new Map(
        entries.map(([key, servers]) => [key, servers.map((each) => addressText(parseAddress(each)))]),
      );
    } catch {
      return new Map();
    }
  }
}
