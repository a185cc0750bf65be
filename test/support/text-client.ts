import { connect, type Socket } from 'node:net';

/** A text protocol or memcached meta reply: its first line and an optional value. */
export interface TextReply {
  readonly line: string;
  readonly value: Buffer | null;
}

/** A minimal text protocol client with one connection and pipelined requests. */
export class TextClient {
  readonly #socket: Socket;
  #received: Buffer = Buffer.alloc(0);
  readonly #waiting: { resolve: (reply: TextReply) => void; reject: (error: Error) => void }[] = [];
  #error: Error | null = null;

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.setNoDelay(true);
    socket.on('data', (chunk: Buffer) => this.#onData(chunk));
    socket.on('error', (error) => this.#fail(error));
    socket.on('close', () => this.#fail(new Error('the connection was closed')));
  }

  static connect(port: number): Promise<TextClient> {
    return new Promise((resolve, reject) => {
      const socket = connect(port, '127.0.0.1');
      socket.once('connect', () => resolve(new TextClient(socket)));
      socket.once('error', reject);
    });
  }

  /** Sends raw bytes and resolves with the next reply. */
  send(bytes: string | Buffer): Promise<TextReply> {
    return new Promise((resolve, reject) => {
      if (this.#error !== null) return reject(this.#error);
      this.#waiting.push({ resolve, reject });
      this.#socket.write(bytes);
    });
  }

  /** Sends raw bytes without expecting a reply. */
  write(bytes: string | Buffer): void {
    this.#socket.write(bytes);
  }

  async set(key: string, value: string | Buffer, exptime = 0): Promise<string> {
    return (await this.send(storage(`set ${key} ${exptime}`, value))).line;
  }

  async cas(key: string, version: string | number, value: string | Buffer, exptime = 0): Promise<string> {
    return (await this.send(storage(`cas ${key} ${exptime} ${version}`, value))).line;
  }

  async delete(key: string): Promise<string> {
    return (await this.send(`delete ${key}\r\n`)).line;
  }

  /** The value as text, or null when there is none. Throws on any other reply. */
  async get(key: string): Promise<string | null> {
    const { line, value } = await this.send(`get ${key}\r\n`);
    if (line === 'ERR_NOT_FOUND') return null;
    if (value === null) throw new Error(line);
    return value.toString('latin1');
  }

  close(): void {
    this.#socket.destroy();
  }

  #onData(chunk: Buffer): void {
    this.#received = Buffer.concat([this.#received, chunk]);
    for (;;) {
      const end = this.#received.indexOf('\r\n');
      if (end < 0) return;
      const line = this.#received.toString('latin1', 0, end);
      let value: Buffer | null = null;
      let rest = end + 2;
      const length = valueLength(line);
      if (length !== null) {
        if (this.#received.length < rest + length + 2) return;
        value = Buffer.from(this.#received.subarray(rest, rest + length));
        rest += length + 2;
      }
      this.#received = this.#received.subarray(rest);
      this.#waiting.shift()?.resolve({ line, value });
    }
  }

  #fail(error: Error): void {
    this.#error ??= error;
    for (const { reject } of this.#waiting.splice(0)) reject(this.#error);
  }
}

/** The length of the value that follows a line, or null if none does. */
function valueLength(line: string): number | null {
  const words = line.split(' ');
  if (words[0] === 'VALUE') return Number(words.at(-1));
  return words[0] === 'VA' ? Number(words[1]) : null;
}

function storage(head: string, value: string | Buffer): Buffer {
  const bytes = typeof value === 'string' ? Buffer.from(value, 'latin1') : value;
  return Buffer.concat([Buffer.from(`${head} ${bytes.length}\r\n`, 'latin1'), bytes, Buffer.from('\r\n')]);
}
