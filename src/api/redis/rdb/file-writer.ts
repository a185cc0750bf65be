/** Writes an RDB file in chunks. */
import type { RedisKey } from '../../collections/commands.ts';
import { Crc64 } from './crc64.ts';
import { isValkey, MAGIC_BYTES, OPCODE } from './format.ts';
import type { Outline } from './items.ts';
import { Output } from './output.ts';
import type { ListpackForm } from './packed.ts';
import { typeCodeOf } from './value-writer.ts';

export class RdbWriter {
  /** Receives the value after each key. */
  readonly output = new Output();
  readonly #checksum = new Crc64();
  #database = -1;

  constructor(version: number, createdAtMs: number, listpackForm: ListpackForm = 'padded') {
    this.output.listpackForm = listpackForm;
    const project = isValkey(version) ? 'VALKEY' : 'REDIS';
    this.output.raw(project + String(version).padStart(MAGIC_BYTES - project.length, '0'));
    this.output
      .byte(OPCODE.aux)
      .string('ctime')
      .string(String(Math.floor(createdAtMs / 1_000)));
  }

  addLibrary(code: string): void {
    this.output.byte(OPCODE.functions).string(code);
  }

  beginKey({ database, name }: RedisKey, expiresAtMs: number | null, outline: Outline): void {
    const { output } = this;
    if (database !== this.#database) output.byte(OPCODE.select).length((this.#database = database));
    if (expiresAtMs !== null) output.byte(OPCODE.expiryMs).int64(BigInt(expiresAtMs));
    output.byte(typeCodeOf(outline)).string(name);
  }

  /** Returns the next chunk of the file. */
  take(): Buffer {
    const chunk = this.output.take();
    this.#checksum.update(chunk);
    return chunk;
  }

  /** Returns the last chunk. */
  end(): Buffer {
    this.output.byte(OPCODE.end);
    return Buffer.concat([this.take(), this.#checksum.digest()]);
  }
}

/** Whether a file with this beginning is from an `RdbWriter`. Redis and Valkey start with a field for their version instead. */
export const isWrittenByKvraft = (start: string): boolean => /^(REDIS\d|VALKEY)\d{3}\xfa.ctime/.test(start);
