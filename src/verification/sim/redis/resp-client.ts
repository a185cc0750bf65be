/** The client's side of RESP. It shares no code with the server's parser and encoder. */
import type { Timer } from '../../../base/clock.ts';
import { TYPED_USER } from '../access/named-clients.ts';
import { ClientPipe } from '../client-pipe.ts';
import { SimFailure } from '../failure.ts';
import type { SimNetwork } from '../network.ts';
import { SimProcess } from '../process.ts';
import type { ClientServer } from '../rpc-server.ts';
import type { Scheduler } from '../scheduler.ts';
import type { WorldOptions } from '../world-options.ts';
import { redisPortOf } from './redis-port.ts';
import { parseFrame, type Frame } from './resp-frames.ts';

export type Args = readonly string[];
/** A status is a string that starts with `+`. All aggregates are arrays. */
export type Reply = null | number | string | { readonly error: string } | readonly Reply[];

export const errorOf = (reply: Reply | undefined): string | null =>
  typeof reply === 'object' && reply !== null && 'error' in reply ? reply.error : null;

/** The network ID of all Redis clients. No partition includes it. */
const CLIENT_ID = -200;

export interface RespSurroundings {
  readonly network: SimNetwork;
  readonly scheduler: Scheduler;
  readonly world: Pick<WorldOptions, 'requestTimeoutMs' | 'clientTimeoutMs'>;
}

/** One connection to the Redis port of a simulated server. */
export class RespClient {
  readonly serverId: number;
  state: 'connecting' | 'open' | 'closed' = 'connecting';
  /** Called when the connection has opened, and when it has closed. */
  onState = (): void => undefined;
  /** Receives what arrives while no command is waiting for its reply. */
  onMessage = (reply: Reply): void => {
    throw new SimFailure(`server ${this.serverId} sent a reply without a command: ${JSON.stringify(reply)}`);
  };
  readonly #scheduler: Scheduler;
  readonly #pipe: ClientPipe;
  readonly #waiting: ((reply: Reply | undefined) => void)[] = [];
  #input = '';
  #patience: Timer | null = null;

  constructor({ network, scheduler, world }: RespSurroundings, server: ClientServer) {
    this.serverId = server.id;
    this.#scheduler = scheduler;
    const process = new SimProcess(scheduler, { rate: 1, wallOffsetMs: 0 }, (callback) => callback());
    const client = { id: CLIENT_ID, process, certificate: TYPED_USER };
    this.#pipe = new ClientPipe(network, scheduler, client, redisPortOf(server, world.requestTimeoutMs), {
      opened: () => this.#enter('open'),
      received: (chunk) => this.#received(Buffer.from(chunk).toString('latin1')),
      closed: () => this.#enter('closed'),
    });
    this.#closeAfter(world.clientTimeoutMs);
  }

  /**
   * Pipelines commands on an open connection, and closes it unless all are answered within `timeoutMs`. Calls back once for
   * each command, in order, with undefined if the connection has closed instead.
   */
  send(
    commands: readonly Args[],
    timeoutMs: number,
    done: (reply: Reply | undefined, at: number) => void,
  ): void {
    for (const at of commands.keys()) this.#waiting.push((reply) => done(reply, at));
    const encode = (args: Args): string =>
      `*${args.length}\r\n${args.map((arg) => `$${arg.length}\r\n${arg}\r\n`).join('')}`;
    this.#pipe.write(Buffer.from(commands.map(encode).join(''), 'latin1'));
    this.#closeAfter(timeoutMs);
  }

  close(): void {
    this.#pipe.close();
  }

  #closeAfter(delayMs: number): void {
    this.#patience?.cancel();
    this.#patience = delayMs === Infinity ? null : this.#scheduler.schedule(delayMs, () => this.close());
  }

  #enter(state: 'open' | 'closed'): void {
    this.state = state;
    this.#closeAfter(Infinity);
    for (const done of this.#waiting.splice(0)) done(undefined);
    this.onState();
  }

  #received(text: string): void {
    this.#input += text;
    for (let parsed = parseFrame(this.#input); parsed !== null; parsed = parseFrame(this.#input)) {
      const [frame, end] = parsed;
      this.#input = this.#input.slice(end);
      const done = this.#waiting.shift() ?? this.onMessage;
      if (this.#waiting.length === 0) this.#closeAfter(Infinity);
      done(replyOf(frame));
    }
  }
}

function replyOf({ type, text, items }: Frame): Reply {
  if (type === '-') return { error: text };
  if (type === ':') return Number(text);
  if (type === '_' || type.startsWith('null')) return null;
  if ('+,#('.includes(type)) return type + text;
  return '$='.includes(type) ? text : items.map(replyOf);
}
