import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { crc32 } from 'node:zlib';
import { Packr } from 'msgpackr';

const HEADER_BYTES = 8;

/**
 * An RPC connection written from the protocol description, so that it shares no code with the implementation
 * under test.
 */
export class RpcConnection {
  readonly #socket: Socket;
  readonly #packr = new Packr({ useRecords: false });

  constructor(port: number) {
    this.#socket = connect(port, '127.0.0.1');
    this.#socket.write(Buffer.of(0xff, 0x4b, 0x56, 0x43));
  }

  /** Sends a message and returns the next message received. */
  async ask(message: readonly unknown[]): Promise<readonly unknown[]> {
    this.send(message);
    const length = (await this.#read(HEADER_BYTES)).readUInt32LE();
    return this.#packr.unpack(await this.#read(length)) as unknown[];
  }

  send(message: readonly unknown[]): void {
    const payload = this.#packr.pack(message);
    const header = Buffer.alloc(HEADER_BYTES);
    header.writeUInt32LE(payload.length);
    header.writeUInt32LE(crc32(payload), 4);
    this.#socket.write(Buffer.concat([header, payload]));
  }

  async #read(bytes: number): Promise<Buffer> {
    const pieces: Buffer[] = [];
    for (let left = bytes; left > 0;) {
      // Take what has arrived: while the socket holds any bytes, it emits `readable` at once instead of waiting for more.
      const piece = this.#socket.read(Math.min(left, this.#socket.readableLength || left)) as Buffer | null;
      if (piece !== null) {
        pieces.push(piece);
        left -= piece.length;
        continue;
      }
      // The socket emits a final `readable` event when it ends.
      if (this.#socket.readableEnded) throw new Error('the server has closed the connection');
      await once(this.#socket, 'readable');
    }
    return Buffer.concat(pieces);
  }

  close(): void {
    this.#socket.destroy();
  }
}
