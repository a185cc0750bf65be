import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { TestContext } from 'node:test';
import { encodeReply } from '#dist/api/redis/reply.js';
import {
  startTestCluster,
  type TestCluster,
  type TestClusterOptions,
} from '#dist/verification/testing/cluster.js';
import { replyEnd } from '#dist/server/protocols/redis/wire/resp-replies.js';

/** What `RawRedis.next` returns once the server has closed the connection. */
export const CLOSED = 'closed';

/** A Redis client that returns encoded replies, with a space for each line ending. */
export class RawRedis {
  readonly socket: Socket;
  #received = '';
  #onEvent = (): void => undefined;

  constructor(port: number) {
    this.socket = connect({ port, host: '127.0.0.1', noDelay: true }).setEncoding('latin1');
    this.socket.on('error', () => undefined).on('close', () => this.#onEvent());
    this.socket.on('data', (chunk: string) => {
      this.#received += chunk;
      this.#onEvent();
    });
  }

  /** Sends commands in one write. A string is split at its spaces. */
  send(...commands: readonly (string | readonly string[])[]): void {
    const encoded = commands.map((args) => encodeReply(typeof args === 'string' ? args.split(' ') : args, 2));
    this.socket.write(encoded.join(''), 'latin1');
  }

  async next(): Promise<string> {
    for (;;) {
      const end = replyEnd(this.#received, 0);
      if (end !== -1) {
        const reply = this.#received.slice(0, end - 2);
        this.#received = this.#received.slice(end);
        return reply.replaceAll('\r\n', ' ');
      }
      if (this.socket.closed) return CLOSED;
      await new Promise<void>((resolve) => (this.#onEvent = resolve));
    }
  }

  call(command: string | readonly string[]): Promise<string> {
    this.send(command);
    return this.next();
  }

  /** Pipelines the commands, and checks each reply. */
  async expect(
    ...exchanges: readonly (readonly [command: string | readonly string[], reply: string | RegExp])[]
  ): Promise<void> {
    this.send(...exchanges.map(([command]) => command));
    for (const [command, wanted] of exchanges) {
      const reply = await this.next();
      const message = `${String(command).slice(0, 80)}: ${reply.slice(0, 400)}`;
      if (typeof wanted === 'string') assert.equal(reply, wanted, message);
      else assert.match(reply, wanted, message);
    }
  }

  /** Repeats a command until its reply matches. */
  async until(command: string, wanted: RegExp): Promise<void> {
    for (let reply = ''; !wanted.test(reply); reply = await this.call(command))
      assert.notEqual(reply, CLOSED);
  }

  [Symbol.dispose](): void {
    this.socket.destroy();
  }
}

export interface RedisStage {
  readonly cluster: TestCluster;
  readonly portOf: (server: number) => Promise<number>;
  readonly open: (server?: number) => Promise<RawRedis>;
}

/** Starts a cluster that stops when the test ends. */
export async function redisStage(
  t: TestContext,
  servers = 1,
  options: TestClusterOptions = {},
): Promise<RedisStage> {
  const cluster = await startTestCluster({ servers, ...options });
  const clients: RawRedis[] = [];
  t.after(() => {
    for (const client of clients) client[Symbol.dispose]();
    return cluster.close();
  });
  const portOf = async (server: number): Promise<number> =>
    Number(new URL(await cluster.redisUrl(server)).port);
  const open = async (server = 0): Promise<RawRedis> => {
    const client = new RawRedis(await portOf(server));
    clients.push(client);
    await once(client.socket, 'connect');
    return client;
  };
  return { cluster, portOf, open };
}
