/** Parses an RDB file as it arrives. It holds one chunk, one element or node, and the pending entries of one consumer group at a time. */
import { bufferOf } from '../../../base/buffer-of.ts';
import { decodeUtf8 } from '../../../base/byte-strings.ts';
import { DATABASES_MAX } from '../../collections/commands.ts';
import { isPartFull, rowBytes, type Row } from '../../collections/read.ts';
import { limits } from '../../../common/limits.ts';
import { databasePrefix } from '../request.ts';
import { Crc64 } from './crc64.ts';
import {
  CHECKSUM_BYTES,
  damaged,
  isKnownVersion,
  isValkey,
  MAGIC_BYTES,
  OPCODE,
  RdbError,
  REDIS_OPCODE,
  VALKEY_OPCODE,
  VERSION,
  versionOfFile,
} from './format.ts';
import { Input, type Reading } from './input.ts';
import {
  libraryItem,
  limitedBytes,
  missingDatabase,
  type LossKind,
  type RdbItem,
  type ValueSink,
  type ValueType,
} from './items.ts';
import { encodingOf, readModuleName, readTemplate, skipModuleData } from './value-reader.ts';

export class RdbReader {
  /** True once the checksum has been verified. */
  isDone = false;
  readonly #checksum = new Crc64();
  readonly #input = new Input({
    onRead: (bytes) => this.#checksum.update(bytes),
    onOversized: () => this.#key.skip('largeValue'),
  });
  readonly #items: RdbItem[] = [];
  readonly #key: KeySink;
  readonly #reading = this.#readFile();
  #version = 0;

  /** Hash fields that have expired by `nowMs` are left out. Expired keys are not. */
  constructor(nowMs = 0) {
    this.#key = new KeySink(this.#items, nowMs);
  }

  /** Returns the items that the chunk completes, or throws an `RdbError`. The caller must not reuse the chunk's memory. */
  push(chunk: Uint8Array): RdbItem[] {
    this.#input.push(bufferOf(chunk));
    this.#reading.next();
    return this.#items.splice(0);
  }

  /** The bytes after the checksum, once `isDone` is true. */
  get rest(): Buffer {
    return this.#input.release();
  }

  /** Throws unless the file is complete. */
  end(): void {
    if (!this.isDone) throw new RdbError('truncated', 'its end is missing');
  }

  *#readFile(): Reading {
    const input = this.#input;
    this.#version =
      versionOfFile((yield* input.bytes(MAGIC_BYTES)).toString('latin1')) ?? damaged('its header is invalid');
    if (!isKnownVersion(this.#version))
      throw new RdbError('newer', `RDB version ${this.#version} is newer than this version of kvraft`);
    for (let code = yield* input.byte(); code !== OPCODE.end; code = yield* input.byte())
      yield* code >= OPCODE.slotInfo ? this.#readOpcode(code) : this.#readOther(code);
    if (this.#version >= VERSION.checksums) {
      input.release();
      const [computed, stored] = [this.#checksum.digest(), yield* input.bytes(CHECKSUM_BYTES)];
      if (!stored.equals(computed) && stored.some((byte) => byte !== 0)) damaged('its checksum is wrong');
    }
    this.isDone = true;
  }

  *#readOpcode(code: number): Reading {
    const input = this.#input;
    const key = this.#key;
    if (code === OPCODE.expiryMs) key.expiresAtMs = Math.max(1, yield* input.time());
    else if (code === OPCODE.expirySeconds)
      key.expiresAtMs = Math.max(1, 1_000 * (yield* input.bytes(4)).readInt32LE());
    else if (code === OPCODE.select) key.database = yield* input.length();
    else if (code === OPCODE.frequency) yield* input.byte();
    else if (code === OPCODE.idle) yield* input.skipLengths(1);
    else if (code === OPCODE.resize) yield* input.skipLengths(2);
    else if (code === OPCODE.slotInfo) yield* input.skipLengths(3);
    else if (code === OPCODE.aux)
      this.#items.push({ kind: 'aux', name: yield* input.string(), value: yield* input.string() });
    else if (code === OPCODE.functions) this.#items.push(libraryItem(yield* input.string()));
    else if (code === OPCODE.moduleAux) {
      this.#lose('moduleData', yield* readModuleName(input));
      yield* skipModuleData(input);
    } else damaged(`opcode ${code} is unknown`);
  }

  /** Reads a key, or a record that only one of the projects has. */
  #readOther(code: number): Reading {
    if (isValkey(this.#version))
      return code === VALKEY_OPCODE.slotImport ? this.#skipSlotImport() : this.#readKey(code);
    if (code === REDIS_OPCODE.hashTemplate) return this.#readTemplate();
    return code === REDIS_OPCODE.keyMetadata ? this.#skipKeyMetadata() : this.#readKey(code);
  }

  *#readKey(code: number): Reading {
    const [type, read] = encodingOf(code, this.#version);
    this.#key.begin(type);
    const name = yield* this.#input.string();
    this.#key.setName(name);
    try {
      yield* read(this.#input, this.#key);
    } catch (error) {
      if (!(error instanceof RdbError)) throw error;
      const shown = JSON.stringify(decodeUtf8(name.slice(0, limits.describedCharsMax)));
      throw new RdbError(error.fault, `${error.detail} (key ${shown} of database ${this.#key.database})`);
    }
    this.#key.end();
  }

  *#readTemplate(): Reading {
    this.#key.templates.set(yield* this.#input.length(), yield* readTemplate(this.#input));
  }

  *#skipKeyMetadata(): Reading {
    for (let left = yield* this.#input.length(); left > 0; left--) {
      this.#key.lose('keyMetadata');
      yield* this.#input.bytes(4);
      yield* skipModuleData(this.#input);
    }
  }

  *#skipSlotImport(): Reading {
    this.#lose('slotImport', yield* this.#input.string());
    yield* this.#input.skipLengths(2 * (yield* this.#input.length()));
  }

  #lose(what: LossKind, name: string): void {
    this.#items.push({ kind: 'loss', what, name, database: null, isSkipped: false });
  }
}

/** Turns the rows and losses of one key after another into items. */
class KeySink implements ValueSink {
  readonly nowMs: number;
  readonly isTolerant = true;
  readonly templates = new Map<number, Row>();
  database = 0;
  expiresAtMs: number | null = null;
  readonly #items: RdbItem[];
  #name = '';
  #type: ValueType = 'string';
  #rows: Row[] = [];
  #bytes = 0;
  #isFirst = true;
  #losses: Set<LossKind> | null = null;
  #skipped: { readonly what: LossKind; readonly detail?: string } | null = null;

  constructor(items: RdbItem[], nowMs: number) {
    this.#items = items;
    this.nowMs = nowMs;
  }

  begin(type: ValueType): void {
    this.#type = type;
    this.#isFirst = true;
    this.#skipped = null;
  }

  setName(name: string): void {
    this.#name = name;
    if (this.database >= DATABASES_MAX) this.#skipped ??= missingDatabase(DATABASES_MAX);
    else if (databasePrefix(this.database).length + name.length > limits.keyBytesCeiling)
      this.skip('longKey');
  }

  add(row: Row): void {
    const bytes = rowBytes(row);
    if (bytes > limits.valueBytesCeiling && limitedBytes(this.#type, row) > limits.valueBytesCeiling)
      this.skip('largeValue');
    if (this.#skipped !== null) return;
    if (isPartFull(this.#rows.length, this.#bytes + bytes)) this.#emit(true);
    this.#rows.push(row);
    this.#bytes += bytes;
  }

  lose(what: LossKind): void {
    (this.#losses ??= new Set()).add(what);
  }

  skip(what: LossKind, detail?: string): void {
    this.#skipped ??= { what, ...(detail !== undefined && { detail }) };
    this.#rows = [];
    this.#bytes = 0;
  }

  /** Like Redis, this ignores an empty collection. */
  end(): void {
    if (this.#rows.length > 0) this.#emit(false);
    const loss = { kind: 'loss', name: this.#name, database: this.database } as const;
    if (this.#skipped !== null) this.#items.push({ ...loss, ...this.#skipped, isSkipped: true });
    else for (const what of this.#losses ?? []) this.#items.push({ ...loss, what, isSkipped: false });
    this.expiresAtMs = this.#losses = null;
  }

  #emit(hasMore: boolean): void {
    const { database, expiresAtMs } = this;
    this.#items.push({
      kind: 'key',
      database,
      name: this.#name,
      type: this.#type,
      expiresAtMs,
      rows: this.#rows,
      isFirst: this.#isFirst,
      hasMore,
    });
    this.#rows = [];
    this.#bytes = 0;
    this.#isFirst = false;
  }
}
