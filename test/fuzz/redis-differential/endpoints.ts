/** What the tester sends commands to: a server process, or kvraft's state machine in this process. */
import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { textOf } from '#dist/base/byte-strings.js';
import { nodeClock } from '#dist/base/node-clock.js';
import { RELEASE } from '#dist/common/releases.js';
import { checkState } from '#dist/state/saved/check-state.js';
import { encodeCommand } from '#dist/state/commands.js';
import { KvStateMachine } from '#dist/state/machine/machine.js';
import { MemoryStorage } from '#dist/state/values/memory-storage.js';
import { needsLog, type Command } from '#dist/state/redis/command.js';
import { eventsCommand } from '#dist/state/redis/commands/pubsub.js';
import { encodeReply, RedisError, status, type RespVersion } from '#dist/api/redis/reply.js';
import type { RedisRequest } from '#dist/api/redis/request.js';
import { findCommand } from '#dist/state/redis/table.js';
import type { FindPorts } from '../server/fuzzed-server.ts';
import { isError } from './frames.ts';
import { startKvraft, startRedis, type ServerProcess } from './server-process.ts';
import { parseFrame, type Frame } from '#dist/verification/sim/redis/resp-frames.js';

export type Args = readonly string[];

/** One command, or the commands of a MULTI block. */
export type Step = readonly Args[];

export interface Endpoint {
  /** Removes all keys and scripts, and selects database 0. */
  reset(resp: RespVersion): Promise<void>;
  /** Pipelines the steps, and returns one reply for each command: for a refused block, that of queuing it. No command blocks. */
  run(steps: readonly Step[]): Promise<Frame[]>;
  /** The keyspace notifications since the last call. */
  takeEvents(): Promise<string[]>;
  close(): Promise<void>;
}

/** All classes except `m` (key misses), and `x` and `e`, whose timing is not defined. */
const EVENTS = 'Eg$lshztn';
const REPLY_MS_MAX = 60_000;
const MARK = '__keyevent@mark';

/** The row of a command that is known and has the right arity. */
export function rowOf(args: Args): Command | null {
  const found = findCommand(args);
  return found instanceof RedisError ? null : found;
}

export class Connection {
  readonly #socket: Socket;
  #input = '';
  #at = 0;
  #wake = (): void => undefined;

  constructor(socket: Socket) {
    this.#socket = socket.setEncoding('latin1').setTimeout(REPLY_MS_MAX, () => socket.destroy());
    socket.on('data', (chunk: string) => {
      this.#input = this.#input.slice(this.#at) + chunk;
      this.#at = 0;
      this.#wake();
    });
    socket.on('error', () => undefined).on('close', () => this.#wake());
  }

  async send(commands: readonly Args[]): Promise<Frame[]> {
    this.#socket.write(commands.map((args) => encodeReply(args, 2)).join(''), 'latin1');
    const replies: Frame[] = [];
    while (replies.length < commands.length) replies.push(await this.next());
    return replies;
  }

  async next(): Promise<Frame> {
    for (;;) {
      const parsed = parseFrame(this.#input, this.#at);
      if (parsed !== null) {
        this.#at = parsed[1];
        return parsed[0];
      }
      if (this.#socket.destroyed) throw new Error('the server closed the connection, or did not reply');
      await new Promise<void>((resolve) => (this.#wake = resolve));
    }
  }
}

export class ServerEndpoint implements Endpoint {
  /** For Redis: the times at which it executed the steps of the last `run`. */
  timesMs: number[] = [];
  readonly close: () => Promise<void>;
  readonly #client: Connection;
  readonly #subscriber: Connection;
  readonly #isRedis: boolean;

  private constructor(
    client: Connection,
    subscriber: Connection,
    isRedis: boolean,
    close: () => Promise<void>,
  ) {
    this.#client = client;
    this.#subscriber = subscriber;
    this.#isRedis = isRedis;
    this.close = close;
  }

  /** The reply to INFO must match `version`. */
  static async startRedis(program: string, findPorts: FindPorts, version: RegExp): Promise<ServerEndpoint> {
    return ServerEndpoint.#connect(await startRedis(program, findPorts), true, version);
  }

  /** `build` is the directory of a built kvraft. */
  static async startKvraft(build: string, findPorts: FindPorts): Promise<ServerEndpoint> {
    return ServerEndpoint.#connect(await startKvraft(build, findPorts), false, /kvraft/);
  }

  static async #connect(server: ServerProcess, isRedis: boolean, version: RegExp): Promise<ServerEndpoint> {
    const open = async (): Promise<Connection> => new Connection(await server.connect());
    const close = (): Promise<void> => server.close();
    try {
      const [client, subscriber] = [await open(), await open()];
      const [info] = await client.send([
        ['info', 'server'],
        ['config', 'set', 'notify-keyspace-events', EVENTS],
      ]);
      assert.match(info?.text ?? '', version);
      await subscriber.send([['psubscribe', '__keyevent@*']]);
      return new ServerEndpoint(client, subscriber, isRedis, close);
    } catch (error) {
      await close();
      throw error;
    }
  }

  async reset(resp: RespVersion): Promise<void> {
    const replies = await this.#client.send([
      ['hello', String(resp)],
      ['flushall'],
      ['script', 'flush'],
      ['function', 'flush'],
      ['select', '0'],
    ]);
    assert.deepEqual(replies.filter(isError), []);
    await this.takeEvents();
  }

  async run(steps: readonly Step[]): Promise<Frame[]> {
    const isBare = (step: Step): boolean =>
      !this.#isRedis && step.length === 1 && rowOf(step[0] ?? [])?.blocking === undefined;
    // Redis's clock stands still within a block.
    const all = await this.#client.send(
      steps.flatMap((step) => (isBare(step) ? step : [['multi'], ['time'], ...step, ['exec']])),
    );
    this.timesMs = [];
    return steps.flatMap((step) => {
      if (isBare(step)) return all.splice(0, 1);
      const replies = all.splice(0, step.length + 3);
      const [time, ...results] = replies.at(-1)?.items ?? [];
      const [seconds = 0, micros = 0] = time?.items.map(({ text }) => Number(text)) ?? [];
      this.timesMs.push(1_000 * seconds + Math.floor(micros / 1_000));
      return time === undefined ? replies.slice(2, -1) : results;
    });
  }

  async takeEvents(): Promise<string[]> {
    await this.#client.send([['publish', MARK, '']]);
    const events: string[] = [];
    for (;;) {
      const [, , channel, key] = (await this.#subscriber.next()).items;
      if (channel?.text === MARK) return events;
      events.push(`${channel?.text} ${key?.text}`);
    }
  }
}

/** The state machine, which runs each command at exactly the time at which Redis ran it. */
export class MachineEndpoint implements Endpoint {
  readonly #redis: Pick<ServerEndpoint, 'timesMs'>;
  readonly #epochMs = Math.floor(nodeClock.wallMs()) - 1_000;
  #storage = new MemoryStorage();
  #machine = new KvStateMachine(this.#storage);
  #events: string[] = [];
  #stampMs = 1;
  #session = 0;
  #requests = 0;
  #database = 0;
  #resp: RespVersion = 2;

  constructor(redis: Pick<ServerEndpoint, 'timesMs'>) {
    this.#redis = redis;
  }

  async reset(resp: RespVersion): Promise<void> {
    this.#storage = new MemoryStorage();
    this.#open();
    this.#machine.upgrade(RELEASE, 0);
    const reading = { epochMsMin: this.#epochMs, epochMsMax: this.#epochMs, isAfterDowntime: false };
    this.#machine.apply(this.#machine.clockCommand(reading), this.#stampMs);
    const reply = this.#machine.apply(encodeCommand({ command: 'register' }), this.#stampMs);
    assert(reply.status === 'registered');
    this.#session = reply.session;
    this.#requests = this.#database = 0;
    this.#resp = resp;
    this.#events = [];
    this.#execute({ commands: [eventsCommand(EVENTS)] }, false);
  }

  async run(steps: readonly Step[]): Promise<Frame[]> {
    return steps.flatMap((step, at) => {
      this.#stampMs = Math.max(this.#stampMs, (this.#redis.timesMs[at] ?? 0) - this.#epochMs);
      return this.#runStep(step);
    });
  }

  #runStep(commands: Step): readonly Frame[] {
    const rows = commands.map(rowOf);
    const frameOf = (text: string): Frame => parseFrame(text)?.[0] ?? assert.fail(`invalid reply: ${text}`);
    const isBlock = commands.length > 1;
    if (isBlock && rows.includes(null))
      return commands
        .map(findCommand)
        .map((found) => frameOf(encodeReply(found instanceof RedisError ? found : status('QUEUED'), 2)));
    const isRead = rows.every((row, at) => row !== null && !needsLog(row, commands[at] ?? []));
    const reply = frameOf(this.#execute({ commands, watched: isBlock ? [] : undefined }, isRead));
    const replies = isBlock && !isError(reply) ? reply.items : commands.map(() => reply);
    for (const [at, row] of rows.entries())
      if (row?.name === 'select' && !isError(replies[at])) this.#database = Number(commands[at]?.[1]);
    return replies;
  }

  /** Also checks the stored state, and continues from it as a restarted server would. */
  async takeEvents(): Promise<string[]> {
    const hash = this.#machine.stateHash();
    this.#machine.save();
    assert.equal(checkState(this.#storage).stateHash, hash);
    this.#open();
    assert.equal(this.#machine.stateHash(), hash);
    return this.#events.splice(0);
  }

  async close(): Promise<void> {}

  #open(): void {
    this.#machine = new KvStateMachine(this.#storage);
    this.#machine.load();
    this.#machine.pubsub.onMessage = ({ channel, payload, key }) => {
      if (key !== null) this.#events.push(`${channel} ${payload}`);
    };
  }

  #execute(parts: Pick<RedisRequest, 'commands' | 'watched'>, isRead: boolean): string {
    const [machine, stampMs] = [this.#machine, this.#stampMs];
    if ((machine.nextDeadlineMs() ?? Infinity) <= stampMs)
      machine.apply(machine.deadlineCommand(stampMs), stampMs);
    const origin = { user: '', epochMs: this.#epochMs, isLeader: true };
    const request = { ...parts, database: this.#database, resp: this.#resp, origin };
    if (isRead) return encodeReply(machine.redis.read(request, origin, stampMs, null).reply, this.#resp);
    const number = ++this.#requests;
    const ops = [{ op: 'redis', request }] as const;
    const batch = {
      command: 'batch',
      session: this.#session,
      number,
      lowest: number,
      atomic: false,
      ops,
    } as const;
    const reply = machine.apply(encodeCommand(batch, machine.release), stampMs);
    assert(reply.status === 'ok', reply.status);
    return textOf(reply.results[0]?.value ?? new Uint8Array());
  }
}
