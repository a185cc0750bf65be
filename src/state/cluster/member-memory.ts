import type { MemoryRecord } from '../../common/state-machine.ts';
import type { StateStorage } from '../../storage/store/store.ts';
import { encodeCommand } from '../commands.ts';
import { MetadataEntry } from '../format/metadata.ts';
import type { StateHash } from '../format/state-hash.ts';

/** The memory that each member has for one request, by server id. A member that is down keeps its entry. */
export class MemberMemory implements MemoryRecord {
  readonly #stored: MetadataEntry<Readonly<Record<string, number>>>;
  readonly #ownBytes: number;

  /** `ownBytes` is what this server reports, or 0 if it reports nothing. */
  constructor(storage: StateStorage, hash: StateHash, ownBytes: number) {
    this.#stored = new MetadataEntry(storage, hash, 'memberMemory');
    this.#ownBytes = ownBytes;
  }

  /** Infinity until a member has reported. */
  get smallestBytes(): number {
    return Math.min(...Object.values(this.#stored.value ?? {}));
  }

  load(): void {
    this.#stored.load();
  }

  /** Removes the server if `bytes` is 0. */
  set(server: number, bytes: number): void {
    const entries = Object.entries<number>({ ...this.#stored.value, [server]: bytes });
    this.#stored.value = Object.fromEntries(entries.filter(([, each]) => each !== 0));
  }

  reportCommand(server: number): Uint8Array | null {
    const bytes = this.#ownBytes;
    if ((this.#stored.value?.[server] ?? 0) === bytes) return null;
    return encodeCommand({ command: 'note-memory', server, bytes });
  }

  removalCommand(servers: readonly number[]): Uint8Array | null {
    const server = Object.keys(this.#stored.value ?? {})
      .map(Number)
      .find((id) => !servers.includes(id));
    return server === undefined ? null : encodeCommand({ command: 'note-memory', server, bytes: 0 });
  }
}
