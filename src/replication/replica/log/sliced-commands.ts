import { allocateLarge } from '../../../common/long-work.ts';
import { namespaces, type StateKey, type StateStorage } from '../../../storage/store/store.ts';
import type { MemberId } from '../../raft/types.ts';
import { decodeEntry, encodeSlice, type Proposal, type Slice } from './envelope.ts';

const PREFIX = `${namespaces.replica}slice/`;
/** The exclusive end of the `PREFIX` range. */
const END = `${namespaces.replica}slice0`;

const LARGE_COMMAND_BYTES = 2 * 1024 * 1024;

/** Whether the slice completes a command that can take long to decode. */
export const endsLargeCommand = ({ commandBytes, offset, bytes }: Slice): boolean =>
  commandBytes >= LARGE_COMMAND_BYTES && offset + bytes.length === commandBytes;

/** A partially received command. */
interface Begun {
  readonly boot: number;
  readonly id: number;
  /** A buffer for the whole command, filled from the start. */
  readonly bytes: Uint8Array;
  arrivedBytes: number;
  /** How many of the received bytes are saved in the store, under the keys in `savedUnder`. */
  savedBytes: number;
  readonly savedUnder: StateKey[];
}

/**
 * Reassembles large commands from their slices in the log. The last slice applies the command. Each member
 * sends one command at a time, and a new command replaces one that it abandoned.
 *
 * Partial commands are part of the replicated state, so either all servers apply a command with the same
 * entry or none does. They are kept in memory, and `save` writes them to the store.
 */
export class SlicedCommands {
  readonly #storage: StateStorage;
  readonly begun = new Map<MemberId, Begun>();

  constructor(storage: StateStorage) {
    this.#storage = storage;
    this.load();
  }

  /** Adds a slice from the log. Returns the command if this slice completes it. */
  take({ origin, boot, id, commandBytes, offset, bytes }: Slice): Proposal | null {
    let begun = this.begun.get(origin);
    if (begun?.boot !== boot || begun.id !== id || begun.bytes.length !== commandBytes) {
      if (offset !== 0) return null;
      this.#end(origin);
      const buffer = allocateLarge(commandBytes);
      begun = { boot, id, bytes: buffer, arrivedBytes: 0, savedBytes: 0, savedUnder: [] };
      this.begun.set(origin, begun);
    }
    // Ignore a duplicate, or a slice whose predecessor is missing.
    if (offset !== begun.arrivedBytes) return null;
    begun.bytes.set(bytes, offset);
    begun.arrivedBytes += bytes.length;
    if (begun.arrivedBytes < begun.bytes.length) return null;
    this.#end(origin);
    return { origin, boot, id, command: begun.bytes };
  }

  /** The number of bytes of a command that have been received. */
  arrivedBytes(origin: MemberId, boot: number, id: number): number {
    const begun = this.begun.get(origin);
    return begun?.boot === boot && begun.id === id ? begun.arrivedBytes : 0;
  }

  /** Drops a member's partial command if it is from another `boot`: after a restart it will never be completed. */
  hear(origin: MemberId, boot: number): void {
    if (this.begun.get(origin)?.boot !== boot) this.#end(origin);
  }

  /** Drops the partial commands of servers that are not among these members. */
  retain(members: readonly MemberId[]): void {
    for (const origin of this.begun.keys()) if (!members.includes(origin)) this.#end(origin);
  }

  /** Writes the bytes received since the last save to the store. */
  save(): void {
    for (const [origin, begun] of this.begun) {
      const { boot, id, arrivedBytes, savedBytes: offset } = begun;
      if (offset === arrivedBytes) continue;
      const bytes = begun.bytes.subarray(offset, arrivedBytes);
      // Pad the offset, so that a member's slices sort in the order of their arrival.
      const key = `${PREFIX}${origin}/${String(offset).padStart(10, '0')}`;
      const slice = { origin, boot, id, commandBytes: begun.bytes.length, offset, bytes };
      this.#storage.put(key, encodeSlice(slice));
      begun.savedUnder.push(key);
      begun.savedBytes = arrivedBytes;
    }
  }

  /** Reads the partial commands from the store. Called at startup and after a snapshot is installed. */
  load(): void {
    this.begun.clear();
    for (const [key, value] of this.#storage.range({ start: PREFIX, end: END })) {
      const content = decodeEntry(value);
      if (content.kind !== 'slice') continue;
      this.take(content.slice);
      const begun = this.begun.get(content.slice.origin);
      if (begun === undefined) continue;
      begun.savedUnder.push(key);
      begun.savedBytes = begun.arrivedBytes;
    }
  }

  #end(origin: MemberId): void {
    for (const key of this.begun.get(origin)?.savedUnder ?? []) this.#storage.delete(key);
    this.begun.delete(origin);
  }
}
