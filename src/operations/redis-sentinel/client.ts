/** A connection to a Sentinel. Its commands run one at a time. */
import type { Socket } from 'node:net';
import { DEFAULT_USER } from '../../api/access-change.ts';
import { encodeReply, type Reply, type RespVersion } from '../../api/redis/reply.ts';
import { encodeUtf8 } from '../../base/byte-strings.ts';
import { nodeClock } from '../../base/node-clock.ts';
import type { Later, Session } from '../../server/protocols/redis/commands/session.ts';
import type { SentinelEvent } from '../../server/protocols/redis/sentinel/events.ts';
import { RespFault, RespParser } from '../../server/protocols/redis/wire/resp-parser.ts';
import { error, push } from '../../server/protocols/redis/wire/resp-replies.ts';
import { CHANNEL, matchesCheaply, PATTERN } from '../../state/redis/pubsub.ts';
import type { Sentinel } from './sentinel.ts';

const COMMAND_BYTES_MAX = 64 * 1_024;
/** A subscriber with more unread events is closed. */
const UNSENT_BYTES_MAX = 1_024 * 1_024;

/** Undefined if the command has sent its replies itself. */
export type Result = Reply | Later | undefined;
export type Execute = (client: Client, args: readonly string[]) => Result;

let lastId = 0;

export class Client implements Session {
  readonly id = ++lastId;
  readonly sentinel: Sentinel<Client>;
  readonly socket: Socket;
  /** The monotonic time at which it connected. */
  readonly sinceMs = nodeClock.monotonicMs();
  readonly topics = { [CHANNEL]: new Set<string>(), [PATTERN]: new Set<string>() };
  /** Null until it has logged in. */
  user: string | null;
  resp: RespVersion = 2;
  name = '';
  libraryName = '';
  libraryVersion = '';
  isQuitting = false;
  readonly #execute: Execute;
  readonly #parser = new RespParser({
    argumentBytesMax: () => Infinity,
    commandBytesMax: () => COMMAND_BYTES_MAX,
    commandLimitName: () => 'for a Sentinel',
  });
  #isBusy = false;

  constructor(sentinel: Sentinel<Client>, socket: Socket, needsLogin: boolean, execute: Execute) {
    this.sentinel = sentinel;
    this.socket = socket;
    this.user = needsLogin ? null : DEFAULT_USER;
    this.#execute = execute;
    socket.on('data', (chunk: Buffer) => {
      this.#parser.push(chunk);
      this.#run();
    });
    socket.on('drain', () => this.#run()).on('end', () => this.#run());
  }

  get subscriptions(): number {
    return this.topics[CHANNEL].size + this.topics[PATTERN].size;
  }

  get isSubscribed(): boolean {
    return this.subscriptions > 0;
  }

  get userName(): string {
    return encodeUtf8(this.user ?? DEFAULT_USER);
  }

  send(reply: Reply): void {
    if (this.socket.writable) this.socket.write(encodeReply(reply, this.resp), 'latin1');
  }

  deliver(event: SentinelEvent): void {
    const { channel, payload } = event;
    if (!event.isFor(this)) return;
    if (this.topics[CHANNEL].has(channel)) this.send(push(['message', channel, payload]));
    for (const pattern of this.topics[PATTERN])
      if (matchesCheaply(pattern, channel) === true) this.send(push(['pmessage', pattern, channel, payload]));
    if (this.socket.writableLength > UNSENT_BYTES_MAX) this.socket.destroy();
  }

  #run(): void {
    const { socket } = this;
    socket.cork();
    let isIdle = false;
    while (!isIdle && !this.#isBusy && !this.isQuitting && !socket.writableNeedDrain) {
      const next = this.#parser.next(this.user !== null);
      if (next === null) isIdle = true;
      else if (next instanceof RespFault) this.#refuse(next);
      else this.#finish(this.#execute(this, next));
    }
    socket.uncork();
    if (this.isQuitting || (isIdle && socket.readableEnded)) socket.destroySoon();
    else if (isIdle) socket.resume();
    else socket.pause();
  }

  #refuse({ message, isFatal }: RespFault): void {
    if (message !== null) this.send(error(message));
    this.isQuitting = isFatal;
  }

  #finish(result: Result): void {
    if (typeof result !== 'function') return result === undefined ? undefined : this.send(result);
    this.#isBusy = true;
    result((reply) => {
      this.#isBusy = false;
      this.#finish(reply);
      this.#run();
    });
  }
}
