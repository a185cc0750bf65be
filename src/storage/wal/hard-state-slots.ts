import { bufferOf } from '../../base/buffer-of.ts';
import { crc32 } from 'node:zlib';
import { assert } from '../../base/assert.ts';
import type { Clock } from '../../base/clock.ts';
import type { HardState } from '../../common/log-records.ts';
import { damaged } from './damage.ts';
import {
  FORMAT_VERSION,
  NOWHERE,
  readHardState,
  readUint64,
  writeHardState,
  writeUint64,
  type LogPosition,
} from './format.ts';
import { NO_HARD_STATE } from './log-state.ts';
import type { Done, Vfs, VfsFile } from './vfs.ts';

export const SLOTS_FILE = 'hard-state';
const SLOTS_FILE_NEW = 'hard-state.tmp';
/** The slots are further apart than any disk's write unit, so that a torn write of one leaves the other intact. */
const SLOT_DISTANCE = 4_096;
const SLOTS = 2;
const SLOT_BYTES = 64;
const MAGIC = 'KVRAFTHS';

/** The contents of one slot. */
export interface Slot {
  /** Counts the saves, starting at 1. The slot with the higher counter is newer. */
  readonly counter: number;
  /** The number of times that the log had been opened when the slot was written. */
  readonly openings: number;
  readonly hardState: HardState;
  /** The log was durable up to here when the slot was written. */
  readonly durable: LogPosition;
}

export function encodeSlot({ counter, openings, hardState, durable }: Slot): Uint8Array {
  const bytes = Buffer.alloc(SLOT_BYTES);
  bytes.write(MAGIC, 0, 'latin1');
  bytes.writeUInt32LE(FORMAT_VERSION, 8);
  bytes.writeUInt32LE(openings, 12);
  writeUint64(bytes, 16, counter);
  writeHardState(bytes, 24, hardState);
  bytes.writeUInt32LE(durable.segment, 48);
  bytes.writeUInt32LE(durable.offset, 52);
  bytes.writeUInt32LE(crc32(bytes.subarray(0, SLOT_BYTES - 4)), SLOT_BYTES - 4);
  return bytes;
}

/** Decodes the two slots of a file. An unreadable slot is returned as a description of the problem. */
export function decodeSlots(file: Uint8Array): (Slot | string)[] {
  return [0, 1].map((number) => {
    const bytes = bufferOf(file).subarray(number * SLOT_DISTANCE, number * SLOT_DISTANCE + SLOT_BYTES);
    if (bytes.length < SLOT_BYTES) return 'the file is truncated';
    if (bytes.toString('latin1', 0, 8) !== MAGIC) return 'not a hard-state slot (wrong magic)';
    if (crc32(bytes.subarray(0, SLOT_BYTES - 4)) !== bytes.readUInt32LE(SLOT_BYTES - 4)) {
      return 'damaged (checksum)';
    }
    const version = bytes.readUInt32LE(8);
    if (version !== FORMAT_VERSION) {
      return `written in format ${version} by another version of kvraft; this one reads format ${FORMAT_VERSION}`;
    }
    const counter = readUint64(bytes, 16);
    return {
      counter,
      // Older slots have no open count. The save counter is an upper bound for it.
      openings: bytes.readUInt32LE(12) || counter,
      hardState: readHardState(bytes, 24),
      durable: { segment: bytes.readUInt32LE(48), offset: bytes.readUInt32LE(52) },
    };
  });
}

/**
 * Returns the newest slot, or null if the file does not exist. One unreadable slot is a torn write, and its
 * contents are also in the log. Two unreadable slots mean damage.
 */
export function readSlots(vfs: Vfs, directory: string): Slot | null {
  const path = `${directory}/${SLOTS_FILE}`;
  if (!vfs.exists(path)) return null;
  const slots = decodeSlots(vfs.readFile(path));
  const readable = slots.filter((slot): slot is Slot => typeof slot !== 'string');
  const [newest] = readable.sort((a, b) => b.counter - a.counter);
  if (newest === undefined) {
    throw damaged(
      path,
      0,
      `both hard-state slots are unreadable: ${slots.filter((slot) => typeof slot === 'string').join(', ')}`,
    );
  }
  return newest;
}

/**
 * The file with the two hard-state slots, which are written alternately. A slot also records how far the log
 * is durable, which makes it the log's durability marker. It is a separate file because damage to the end of
 * the log would also destroy a marker stored there, and because appends need not wait for it.
 */
export class HardStateSlots {
  readonly #file: VfsFile;
  readonly #clock: Clock;
  readonly #queue: { readonly slot: Slot; readonly done: Done }[] = [];
  /** The slot that was saved last or is being saved. */
  last: Slot;
  #busySinceMs: number | null = null;

  /** Opens the file, creating it durably if needed. Blocks, and throws on error. */
  constructor(vfs: Vfs, directory: string, clock: Clock, newest: Slot | null) {
    this.#clock = clock;
    const path = `${directory}/${SLOTS_FILE}`;
    const last = newest ?? { counter: 0, openings: 0, hardState: NO_HARD_STATE, durable: NOWHERE };
    this.last = { ...last, openings: last.openings + 1 };
    if (newest === null) {
      this.#file = vfs.open(`${directory}/${SLOTS_FILE_NEW}`, true);
      this.#file.writeSync([new Uint8Array(SLOTS * SLOT_DISTANCE)], 0);
      this.saveNow(NO_HARD_STATE, NOWHERE);
      this.saveNow(NO_HARD_STATE, NOWHERE);
      vfs.rename(`${directory}/${SLOTS_FILE_NEW}`, path);
      vfs.syncDirectory(directory);
    } else {
      this.#file = vfs.open(path, false);
      // The slot that was read may not be durable yet. Sync it before the other slot is overwritten.
      this.#file.syncSync();
    }
  }

  get bytes(): number {
    return SLOTS * SLOT_DISTANCE;
  }

  /** When the save in progress started, on the monotonic clock, or null if idle. */
  get busySinceMs(): number | null {
    return this.#busySinceMs;
  }

  /** Writes and syncs a slot synchronously. */
  saveNow(hardState: HardState, durable: LogPosition): void {
    assert(this.#busySinceMs === null, 'one slot is written at a time');
    this.last = { ...this.last, counter: this.last.counter + 1, hardState, durable };
    this.#file.writeSync([encodeSlot(this.last)], positionOf(this.last));
    this.#file.syncSync();
  }

  /** Writes and syncs a slot in the background, one save at a time. After an error, the queued saves fail too. */
  save(hardState: HardState, durable: LogPosition, done: Done): void {
    this.last = { ...this.last, counter: this.last.counter + 1, hardState, durable };
    this.#queue.push({ slot: this.last, done });
    if (this.#busySinceMs === null) this.#next();
  }

  close(): void {
    this.#file.close();
  }

  #next(): void {
    const save = this.#queue.shift();
    this.#busySinceMs = save === undefined ? null : this.#clock.monotonicMs();
    if (save === undefined) return;
    const { slot, done } = save;
    const fail = (error: Error): void => {
      for (const each of [save, ...this.#queue.splice(0)]) each.done(error);
    };
    this.#file.write([encodeSlot(slot)], positionOf(slot), (writeError) => {
      if (writeError !== null) return fail(writeError);
      this.#file.sync((syncError) => {
        if (syncError !== null) return fail(syncError);
        this.#next();
        done(null);
      });
    });
  }
}

const positionOf = ({ counter }: Slot): number => (counter % SLOTS) * SLOT_DISTANCE;
