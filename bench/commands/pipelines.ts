/** A Redis client that costs almost nothing for each command: it sends encoded pipelines, and looks only at the end of their replies. */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { ReplyError } from '#dist/api/collections/commands.js';
import { bytesOf } from '#dist/base/byte-strings.js';
import { encodeCommand, RespReader } from '#dist/migration/redis/resp.js';

const END = 'end of the pipeline';
const END_REPLY = Buffer.from(`\r\n${END}\r\n`);

export const encodePipeline = (commands: readonly (readonly string[])[]): Buffer =>
  bytesOf([...commands, ['ECHO', END]].map(encodeCommand).join(''));

export class PipelineConnection implements Disposable {
  readonly #socket: Socket;
  #tail = Buffer.alloc(0);
  #replies: RespReader | null = null;
  #answered = Promise.withResolvers<void>();

  private constructor(socket: Socket) {
    this.#socket = socket;
    socket.on('data', (chunk: Buffer) => this.#receive(chunk));
    socket.on('error', (error) => this.#answered.reject(error));
    socket.on('end', () => this.#answered.reject(new Error('the server closed the connection')));
    this.#answered.resolve();
  }

  static async open(port: number): Promise<PipelineConnection> {
    const socket = connect({ host: '127.0.0.1', port, noDelay: true });
    await once(socket, 'connect');
    return new PipelineConnection(socket);
  }

  /** Sends the result of `encodePipeline`, and resolves when all its replies have arrived. */
  send(pipeline: Buffer): Promise<void> {
    this.#answered = Promise.withResolvers();
    this.#tail = Buffer.alloc(0);
    this.#socket.write(pipeline);
    return this.#answered.promise;
  }

  /** Returns the replies, and throws the first that is an error. */
  async call(commands: readonly (readonly string[])[]): Promise<unknown[]> {
    const reader = (this.#replies = new RespReader());
    await this.send(encodePipeline(commands));
    this.#replies = null;
    const replies = commands.map(() => reader.next());
    const error = replies.flat().find((reply) => reply instanceof ReplyError);
    if (error !== undefined) throw error;
    return replies;
  }

  [Symbol.dispose](): void {
    this.#socket.destroy();
  }

  #receive(chunk: Buffer): void {
    this.#replies?.add(chunk);
    this.#tail = Buffer.concat([this.#tail, chunk.subarray(-END_REPLY.length)]).subarray(-END_REPLY.length);
    if (this.#tail.equals(END_REPLY)) this.#answered.resolve();
  }
}
