import { once } from 'node:events';
import { connect, type Socket } from 'node:net';

/**
 * A reply with its RESP types. A scalar is its type's character and its text, with one byte per character: `+OK`, `:1`,
 * `$text`, or `$-1` for null. An error has only its code, such as `-WRONGTYPE`. A map, set or push is an object whose
 * only field is named after its type's character.
 */
export type Reply = string | readonly Reply[] | { readonly [type: string]: readonly Reply[] };

const TIMEOUT_MS = 60_000;

/** The items of an aggregate reply. The keys and values of a map alternate. */
export function itemsOf(reply: Reply | undefined): readonly Reply[] {
  if (typeof reply !== 'object') throw new Error(`expected an aggregate reply, but got ${reply}`);
  return Array.isArray(reply) ? (reply as readonly Reply[]) : (Object.values(reply)[0] as readonly Reply[]);
}

/** The text of a scalar reply. */
export function textOf(reply: Reply | undefined): string {
  if (typeof reply !== 'string') throw new Error(`expected a scalar reply, but got ${JSON.stringify(reply)}`);
  return reply.slice(1);
}

/** The fields of a map, or of an array in which names and values alternate. */
export const pairsOf = (reply: Reply | undefined): [name: string, value: Reply][] =>
  itemsOf(reply).flatMap((value, at, items) => (at % 2 === 0 ? [] : [[textOf(items[at - 1]), value]]));

/** A RESP connection that shares no code with the implementation under test. */
export class RedisConnection implements Disposable {
  readonly #socket: Socket;
  #received = '';

  constructor(port: number) {
    this.#socket = connect({ port, host: '127.0.0.1', noDelay: true }).setEncoding('latin1');
    // The next read reports a lost connection.
    this.#socket.on('error', () => undefined);
  }

  ask(...words: readonly (string | number)[]): Promise<Reply> {
    this.send(words);
    return this.read();
  }

  send(words: readonly (string | number)[]): void {
    const strings = words.map(String).map((word) => `$${word.length}\r\n${word}\r\n`);
    this.#socket.write(`*${words.length}\r\n${strings.join('')}`, 'latin1');
  }

  /** Returns the next reply or message. */
  async read(): Promise<Reply> {
    while (!this.#received.includes('\r\n')) await this.#receive();
    const line = await this.#take(this.#received.indexOf('\r\n'));
    const [type, count] = [line.charAt(0), Number(line.slice(1))];
    if (type === '-') return line.replace(/ .*/s, '');
    if (!'$=*%~>'.includes(type) || count < 0) return line;
    if ('$='.includes(type)) return type + (await this.#take(count));
    const items: Reply[] = [];
    while (items.length < (type === '%' ? 2 * count : count)) items.push(await this.read());
    return type === '*' ? items : { [type]: items };
  }

  /** Returns this many characters, and skips the line end after them. */
  async #take(length: number): Promise<string> {
    while (this.#received.length < length + 2) await this.#receive();
    const text = this.#received.slice(0, length);
    this.#received = this.#received.slice(length + 2);
    return text;
  }

  async #receive(): Promise<void> {
    for (;;) {
      const text = this.#socket.read() as string | null;
      if (text !== null) return void (this.#received += text);
      // The socket emits a final `readable` event when it ends.
      if (this.#socket.readableEnded || this.#socket.destroyed)
        throw new Error('the server has closed the connection');
      await once(this.#socket, 'readable', { signal: AbortSignal.timeout(TIMEOUT_MS) });
    }
  }

  [Symbol.dispose](): void {
    this.#socket.destroy();
  }
}
