/** Reports to the other servers which keys this one's clients have read, so that any leader knows which keys to evict. */
import type { KeyUses } from '../../state/keys/key-uses.ts';

/** A message has the hashes in base64, as little-endian numbers of 32 bits. */
function encodeReads(hashes: Uint32Array): string {
  const bytes = Buffer.allocUnsafe(4 * hashes.length);
  for (const [at, hash] of hashes.entries()) bytes.writeUInt32LE(hash, 4 * at);
  return bytes.toString('base64');
}

export function decodeReads(text: string): Uint32Array {
  const bytes = Buffer.from(text, 'base64');
  return Uint32Array.from({ length: bytes.length >>> 2 }, (_, at) => bytes.readUInt32LE(4 * at));
}

export class ReadSharing {
  readonly #uses: Pick<KeyUses, 'takeReads'>;
  readonly #ask: (server: number, message: object) => Promise<unknown>;
  /** The servers that have yet to answer. They miss the reads until then. */
  readonly #busy = new Set<number>();

  constructor(uses: Pick<KeyUses, 'takeReads'>, ask: (server: number, message: object) => Promise<unknown>) {
    this.#uses = uses;
    this.#ask = ask;
  }

  /** A lost message only makes the choice of keys less accurate. */
  send(servers: readonly number[]): void {
    const reads = this.#uses.takeReads();
    if (reads.length === 0) return;
    const hashes = encodeReads(reads);
    for (const server of servers.filter((id) => !this.#busy.has(id))) {
      const release = (): boolean => this.#busy.delete(server);
      this.#busy.add(server);
      this.#ask(server, { ask: 'key-reads', hashes }).then(release, release);
    }
  }
}
