/** Writes an RDB file in chunks. */
import { Crc64 } from './crc64.ts';
import { OPCODE } from './format.ts';
import type { KeyPart, Outline } from './items.ts';
import { Output } from './output.ts';
import type { ListpackForm } from './packed.ts';
import { beginValue, typeCodeOf, type ValueWriter } from './value-writer.ts';

export interface OutlinedPart extends KeyPart {
  readonly outline: Outline;
}

export class RdbWriter {
  readonly #version: number;
  readonly #output = new Output();
  readonly #checksum = new Crc64();
  #database = -1;
  #value: ValueWriter | null = null;

  /** A stream loses the fields that `version` does not have. */
  constructor(version: number, createdAtMs: number, listpackForm: ListpackForm = 'padded') {
    this.#output.listpackForm = listpackForm;
    this.#version = version;
    this.#output.raw(`REDIS${String(version).padStart(4, '0')}`);
    this.#output
      .byte(OPCODE.aux)
      .string('ctime')
      .string(String(Math.floor(createdAtMs / 1_000)));
  }

  /** Returns the next chunk of the file. */
  write(parts: readonly OutlinedPart[]): Buffer {
    for (const part of parts) {
      const value = this.#value ?? this.#beginKey(part);
      for (const row of part.rows) value.add(row);
      if (!part.hasMore) value.end?.();
      this.#value = part.hasMore ? value : null;
    }
    const chunk = this.#output.take();
    this.#checksum.update(chunk);
    return chunk;
  }

  /** Returns the last chunk. */
  end(): Buffer {
    this.#output.byte(OPCODE.end);
    return Buffer.concat([this.write([]), this.#checksum.digest()]);
  }

  #beginKey({ database, name, expiresAtMs, outline: own }: OutlinedPart): ValueWriter {
    const output = this.#output;
    const outline = own.version > this.#version ? { ...own, version: this.#version } : own;
    if (database !== this.#database) output.byte(OPCODE.select).length((this.#database = database));
    if (expiresAtMs !== null) output.byte(OPCODE.expiryMs).int64(BigInt(expiresAtMs));
    return beginValue(output.byte(typeCodeOf(outline)).string(name), outline);
  }
}
