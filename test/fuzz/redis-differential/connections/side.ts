/** The connections to one of the compared servers. */
import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { encodeReply } from '#dist/api/redis/reply.js';
import { nodeClock } from '#dist/base/node-clock.js';
import { parseFrame, type Frame } from '#dist/verification/sim/redis/resp-frames.js';
import { Connection } from '../endpoints.ts';
import { mapScalars, show } from '../frames.ts';
import type { ServerProcess } from '../server-process.ts';
import { CONNECTIONS, QUEUES, type Step } from './steps.ts';

const MARK = 'end-of-step';
const STEP_MS_MAX = 30_000;

/** The fields of CLIENT LIST that Redis 7.2 does not have, and those whose numbers depend on timing or on internals. */
const LATER_FIELDS = / (capa|watch|tot-net-in|tot-net-out|tot-cmds)=\S*/g;
const UNEQUAL_FIELDS = / (fd|age|idle|qbuf|qbuf-free|argv-mem|multi-mem|rbs|rbp|obl|oll|omem|tot-mem)=-?\d+/g;

/** A connection that collects whatever arrives. A PING marks the end of each pipeline. */
class Client {
  readonly socket: Socket;
  readonly frames: Frame[] = [];
  #isWaiting = false;
  #input = '';

  constructor(socket: Socket) {
    this.socket = socket.setEncoding('latin1').on('error', () => undefined);
    socket.on('data', (chunk: string) => {
      this.#input += chunk;
      for (let parsed = parseFrame(this.#input); parsed !== null; parsed = parseFrame(this.#input)) {
        this.#input = this.#input.slice(parsed[1]);
        if (show(parsed[0]).includes(MARK)) this.#isWaiting = false;
        else this.frames.push(parsed[0]);
      }
    });
  }

  get isWaiting(): boolean {
    return this.#isWaiting && !this.socket.destroyed;
  }

  /** Does nothing while the client is blocked. */
  send(commands: readonly string[]): void {
    if (this.#isWaiting) return;
    this.#isWaiting = true;
    this.socket.write(
      [...commands, `ping ${MARK}`].map((command) => encodeReply(command.split(' '), 2)).join(''),
    );
  }
}

export class Side {
  readonly #server: ServerProcess;
  readonly #control: Connection;
  readonly #clients: Client[] = [];
  /** What the placeholders of steps stand for, and the placeholders of all such values so far. */
  readonly #values = new Map<string, string>();
  readonly #placeholders = new Map<string, string>();

  private constructor(server: ServerProcess, control: Connection) {
    this.#server = server;
    this.#control = control;
  }

  static async open(server: ServerProcess): Promise<Side> {
    // This makes client ids larger than all other numbers in replies.
    for (let left = 100; left > 0; left--) (await server.connect()).destroy();
    const side = new Side(server, new Connection(await server.connect()));
    side.#identify('control', await side.#control.send([['client', 'info']]));
    return side;
  }

  async reset(): Promise<void> {
    await this.#control.send([['client', 'kill', 'skipme', 'yes'], ['flushall']]);
    for (let at = 0; at < CONNECTIONS; at++) await this.#connect(at);
  }

  /** Returns what each connection has received because of the step. Closed connections are opened again. */
  async run({ connection, commands }: Step): Promise<string[][]> {
    const fill = (command: string): string =>
      command.replaceAll(/<\w+>/g, (name) => this.#values.get(name) ?? name);
    this.#clients[connection]?.send(commands.map(fill));
    await this.#settle();
    // The first round has only waited for the sender, and this one waits for the clients that it has woken.
    await this.#settle();
    for (const client of this.#clients) client.send([]);
    await this.#settle();
    const received = this.#clients.map((client) => this.#describe(client));
    for (const [at, { socket }] of this.#clients.entries()) if (socket.destroyed) await this.#connect(at);
    return received;
  }

  async #connect(at: number): Promise<void> {
    this.#clients[at]?.socket.destroy();
    const client = (this.#clients[at] = new Client(await this.#server.connect()));
    client.send(['client info']);
    await this.#settle();
    this.#identify(String(at), client.frames.splice(0));
  }

  #identify(name: string, [info]: readonly Frame[]): void {
    for (const [, field, value = ''] of info?.text.matchAll(/\b(id|addr|laddr)=(\S+)/g) ?? []) {
      this.#values.set(`<${field}${name}>`, value);
      this.#placeholders.set(value, `<${field}${name}>`);
    }
  }

  /** Waits until each client has all its replies, or is blocked. */
  async #settle(): Promise<void> {
    for (const endMs = nodeClock.monotonicMs() + STEP_MS_MAX; nodeClock.monotonicMs() < endMs;) {
      // A read of a queue waits for its woken clients, and those of the first can fill the second.
      for (const queue of QUEUES) await this.#control.send([['exists', queue]]);
      const [list] = await this.#control.send([['client', 'list', 'flags', 'b']]);
      const isBlocked = (at: number): boolean =>
        list?.text.includes(`id=${this.#values.get(`<id${at}>`)} `) === true;
      if (this.#clients.every(({ isWaiting }, at) => !isWaiting || isBlocked(at))) return;
    }
    assert.fail('a client got no reply');
  }

  /** Replies keep their order. Messages and invalidated keys are sorted, because their order within a step is not defined. */
  #describe({ frames, isWaiting, socket }: Client): string[] {
    if (isWaiting) return ['blocked'];
    const [replies, messages, invalidations] = [[] as string[], [] as string[], new Set<string>()];
    for (const frame of frames.splice(0).map((each) => mapScalars(each, this.#normalize))) {
      const [kind = '', channel] = frame.items.map(({ text }) => text);
      const last = frame.items.at(-1) ?? frame;
      if (
        kind === 'invalidate' ||
        kind === 'tracking-redir-broken' ||
        (kind === 'message' && channel?.endsWith(':invalidate'))
      )
        for (const key of last.type === '*' ? last.items : [last])
          invalidations.add(`${frame.type}${kind} ${show(key)}`);
      else if (kind.endsWith('message')) messages.push(show(frame));
      // The rest of HELLO and of the help describes the server.
      else replies.push(/^server$|Subcommands are/.test(kind) ? frame.type + kind : show(frame));
    }
    return [
      ...replies,
      ...messages.sort(),
      ...[...invalidations].sort(),
      ...(socket.destroyed ? ['closed'] : []),
    ];
  }

  readonly #normalize = (text: string): string =>
    text
      .replaceAll(LATER_FIELDS, '')
      .replaceAll(UNEQUAL_FIELDS, ' $1')
      .replaceAll(/\d[\d.:]*/g, (value) => this.#placeholders.get(value) ?? value)
      // Valkey 9 reports 0 for a client that has ever used a transaction, and Redis 7.2 does not.
      .replaceAll(' multi=0 ', ' multi=-1 ')
      // The control connection polls, and kvraft detects the change of a watched key only at EXEC.
      .replace(/(<idcontrol>.* cmd=)\S+/, '$1')
      .replaceAll(/(?<= flags=)\w+/g, (flags) => flags.replace('d', '') || 'N');
}
