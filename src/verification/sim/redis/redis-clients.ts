import { createPrng, type Prng } from '../../../base/prng.ts';
import { SimFailure } from '../failure.ts';
import type { ClientServer } from '../rpc-server.ts';
import type { WorldOptions } from '../world-options.ts';
import type { Operation, Request } from './history.ts';
import { groupKinds, KeyGroup, PADDED, type GroupKind } from './key-groups.ts';
import { MessageLog, type Subscription } from './message-log.ts';
import { MODELLED_ERROR, SCRIPT } from './model.ts';
import { errorOf, RespClient, type Args, type Reply, type RespSurroundings } from './resp-client.ts';

const CHANNEL = 'news';
/** The clients move on to new keys after this many unknown outcomes, which keeps each history decidable. */
const UNKNOWN_MAX = 3;
const WAITERS_MAX = 2;
const RETRY_MS_MAX = 40;
const BLOCK_MS_MAX = 100;

/** The errors that faults can cause. Each promises that the request was not executed. */
const REFUSAL = /^(TRYAGAIN |OOM |NOSCRIPT |ERR .*\b(release|cluster version)\b)/;

export interface RedisClientsSetting extends RespSurroundings {
  readonly world: RespSurroundings['world'] &
    Pick<WorldOptions, 'redisClients' | 'redisScripts' | 'thinkMsMax'>;
  readonly servers: readonly ClientServer[];
  readonly prng: Prng;
  readonly say: (text: string) => void;
}

/** A client with at most one connection and one pipeline in flight. */
interface Actor {
  readonly name: string;
  connection: RespClient | null;
}

/** Commands on the wire. All but the last have known replies. */
interface Exchange {
  readonly commands: readonly Args[];
  readonly expected: readonly string[];
  /** Receives the last reply, or undefined if the connection has closed. */
  done(reply: Reply | undefined): void;
}

/** Builds the exchanges of one pipeline when it is about to be sent. The array collects its operations. */
type Plan = (pipeline: Operation[]) => readonly Exchange[];

/**
 * Redis clients on random servers. They pipeline commands, MULTI blocks, scripts and blocking pops on shared collections, and
 * publish and subscribe. A closed connection is an unknown outcome, and an error means that the request was not executed.
 */
export class RedisClients {
  readonly counts = { ok: 0, failed: 0, unknown: 0, undecided: 0 };
  readonly #setting: RedisClientsSetting;
  readonly #prng: Prng;
  readonly #groups: KeyGroup[] = [];
  /** All clients use the same group for a while, so that their requests conflict. */
  #kind: GroupKind = 'list';
  readonly #padding: string;
  readonly #messages = new MessageLog();
  readonly #subscribers = new Map<RespClient, Subscription>();
  /** The last message, which every subscriber that is still connected must receive. */
  #farewell: { readonly payload: string; readonly callMs: number } | null = null;
  #scriptSha: string | null = null;
  #working = true;
  #actors: number;
  #watches = 0;
  #lastMs = 0;

  constructor(setting: RedisClientsSetting) {
    const { world } = setting;
    const prng = createPrng(setting.prng.uint32());
    this.#setting = setting;
    this.#prng = prng;
    this.#padding = '-'.repeat(prng.chance(0.5) ? 0 : 200);
    this.#actors = world.redisClients;
    for (let at = 0; at < world.redisClients; at++) {
      this.#work({ name: `r${at}`, connection: null });
      if (at >= 2) continue;
      this.#subscribe(`r${at}.subscriber`);
      this.#read({ name: `r${at}.reader`, connection: null });
    }
  }

  /** Lets the clients finish. The last one then reads all keys. */
  stop(): void {
    this.#working = false;
  }

  get isIdle(): boolean {
    const farewell = this.#farewell;
    if (farewell === null) return this.#setting.world.redisClients === 0;
    return [...this.#subscribers.values()].every(
      ({ confirmedMs, payloads }) => confirmedMs > farewell.callMs || payloads.includes(farewell.payload),
    );
  }

  check(): string | null {
    for (const { history } of this.#groups) {
      const verdict = history.check();
      if (verdict === 'unknown') this.counts.undecided++;
      else if (verdict !== 'ok')
        return `the history of the Redis clients is not linearizable: ${verdict.violation}`;
    }
    return this.#messages.check();
  }

  /** A strictly increasing time, because equal times would count as concurrent. */
  #now(): number {
    return (this.#lastMs = Math.max(this.#setting.scheduler.nowMs, this.#lastMs + 1e-6));
  }

  #after(delayMsMax: number, next: () => void): void {
    this.#setting.scheduler.schedule(0.1 + this.#prng.float() * delayMsMax, next);
  }

  #group(): KeyGroup {
    const prng = this.#prng;
    if (prng.chance(0.05)) this.#kind = groupKinds[prng.below(groupKinds.length)] as GroupKind;
    const kind = prng.chance(0.2) ? 'list' : this.#kind;
    const current = this.#groups.findLast((group) => group.kind === kind);
    if (current !== undefined && current.history.unknownCount < UNKNOWN_MAX) return current;
    // A collection has pages above 128 elements or 4 KiB.
    const bulk = prng.chance(0.4) ? 0 : this.#padding === '' ? 150 : 24;
    this.#groups.push(new KeyGroup(kind, this.#groups.length, bulk, prng));
    return this.#groups.at(-1) as KeyGroup;
  }

  #work(actor: Actor): void {
    const prng = this.#prng;
    const next = (): void => this.#work(actor);
    this.#after(2 * this.#setting.world.thinkMsMax, () => {
      if (!this.#working) return --this.#actors === 0 ? this.#audit(actor, 0) : undefined;
      if (prng.chance(0.1)) this.#addWaiter(actor.name);
      if (prng.chance(0.12)) return this.#watchAndExec(actor, next);
      const length = prng.chance(0.6) ? 1 : 2 + prng.below(3);
      const plan: Plan = (pipeline) => Array.from({ length }, () => this.#draw(actor, pipeline));
      // A few clients disconnect while their commands are in flight.
      this.#send(actor, plan, next, prng.chance(0.02) ? prng.float() * 5 : undefined);
    });
  }

  /** Only reads, so that no write holds the client up on a server that is cut off. */
  #read(actor: Actor): void {
    this.#after(6 * this.#setting.world.thinkMsMax, () => {
      if (!this.#working) return;
      const group = this.#group();
      this.#call(actor, group, { form: 'command', commands: [group.read()] }, () => this.#read(actor));
    });
  }

  #draw(actor: Actor, pipeline: Operation[]): Exchange {
    const prng = this.#prng;
    const group = this.#group();
    const form = prng.chance(0.7)
      ? 'command'
      : this.#setting.world.redisScripts && prng.chance(0.6)
        ? 'script'
        : 'multi';
    const choice = prng.below(100);
    if (choice < 15) return this.#publish(form, pipeline, () => undefined);
    if (choice < 18) {
      const commands = [['multi'], group.command(), ['discard'], ['echo', `${actor.name}.${this.#now()}`]];
      const done = (reply: Reply | undefined): void => expect(reply, commands[3]?.[1] as string);
      return { commands, expected: ['+OK', '+QUEUED', '+OK'], done };
    }
    if (choice < 20 && form === 'script') {
      const done = (reply: Reply | undefined): void =>
        void (typeof reply === 'string' && (this.#scriptSha = reply));
      return { commands: [['script', 'load', SCRIPT]], expected: [], done };
    }
    if (form !== 'command')
      return this.#request(actor, group, { form, commands: group.block(form === 'script') }, pipeline);
    const args = choice < 35 ? group.blocking((1 + prng.below(BLOCK_MS_MAX)) / 1_000) : group.command();
    return this.#request(actor, group, { form, commands: [args] }, pipeline);
  }

  /** Runs a MULTI block that depends on a watched key, unless the connection is lost in between. */
  #watchAndExec(actor: Actor, next: () => void): void {
    const group = this.#group();
    // Whether reading with a consumer group counts as a change is not specified.
    if (group.kind === 'stream') return next();
    const watch = `w${++this.#watches}`;
    const key = group.keys[this.#prng.below(2)] as string;
    const exec = (): void => {
      if (actor.connection?.state !== 'open') return next();
      const request: Request = { form: 'multi', commands: group.block(false), watch };
      this.#send(actor, (pipeline) => [this.#request(actor, group, request, pipeline)], next);
    };
    this.#call(actor, group, { form: 'command', commands: [['watch', key]], watch }, (reply) =>
      reply === undefined ? next() : this.#after(2 * this.#setting.world.thinkMsMax, exec),
    );
  }

  /** Blocks without a timeout, on a connection of its own. */
  #addWaiter(name: string): void {
    const group = this.#group();
    if (!group.canBeFed || group.waiters >= WAITERS_MAX) return;
    const actor: Actor = { name: `${name}.waiter`, connection: null };
    const request: Request = { form: 'command', commands: [group.blocking(0)] };
    group.waiters++;
    const ended = (): void => {
      group.waiters--;
      actor.connection?.close();
    };
    this.#send(actor, (pipeline) => [this.#request(actor, group, request, pipeline)], ended, Infinity);
  }

  /** Reads each group from this index on, and finally publishes the last message. */
  #audit(actor: Actor, at: number, attempt = 1): void {
    const group = this.#groups[at];
    const again = (): void => this.#after(attempt * RETRY_MS_MAX, () => this.#audit(actor, at, attempt + 1));
    if (group === undefined) {
      const plan: Plan = (pipeline) => [
        this.#publish('command', pipeline, (message) => (this.#farewell = message)),
      ];
      this.#send(actor, plan, () => (this.#farewell === null ? again() : undefined));
    } else if (group.waiters === 0) {
      this.#call(actor, group, { form: 'multi', commands: group.audit() }, (reply) =>
        reply === undefined ? again() : this.#audit(actor, at + 1),
      );
    } else {
      // Only an empty key gets a new element, so a client that has missed its wake-up stays blocked and fails the run.
      this.#call(actor, group, { form: 'command', commands: [['exists', group.keys[0]]] }, (reply) =>
        reply === 0 ? this.#call(actor, group, { form: 'command', commands: group.feed() }, again) : again(),
      );
    }
  }

  /** Sends one request. The reply is undefined if it was refused or its outcome is unknown. */
  #call(actor: Actor, group: KeyGroup, request: Request, done: (reply: Reply | undefined) => void): void {
    let result: Reply | undefined;
    const plan: Plan = (pipeline) => [
      this.#request(actor, group, request, pipeline, (reply) => (result = reply)),
    ];
    this.#send(actor, plan, () => done(result));
  }

  #request(
    { name: client }: Actor,
    { history }: KeyGroup,
    request: Request,
    pipeline: Operation[],
    answered: (reply: Reply) => void = () => undefined,
  ): Exchange {
    const operation = { ...request, client, callMs: this.#now(), returnMs: Infinity, after: [...pipeline] };
    pipeline.push(operation);
    history.call(operation);
    return this.#exchange(request, (outcome) => {
      if (outcome === 'unknown') return history.unknown(operation);
      if (outcome === 'failed') return history.failed(operation);
      history.answered(operation, outcome.reply, this.#now());
      answered(outcome.reply);
    });
  }

  #publish(
    form: Request['form'],
    pipeline: object,
    acknowledged: (message: { readonly payload: string; readonly callMs: number }) => void,
  ): Exchange {
    const message = this.#messages.publish(this.#now(), pipeline);
    return this.#exchange({ form, commands: [['publish', CHANNEL, message.payload]] }, (outcome) => {
      message.isRefused = outcome === 'failed';
      if (typeof outcome === 'string') return;
      message.returnMs = this.#now();
      acknowledged(message);
    });
  }

  #exchange(
    { form, commands }: Request,
    ended: (outcome: { readonly reply: Reply } | 'failed' | 'unknown') => void,
  ): Exchange {
    const done = (reply: Reply | undefined): void => {
      const isRefused = REFUSAL.test(errorOf(reply) ?? '');
      const outcome =
        reply === undefined ? 'unknown' : isRefused ? 'failed' : { reply: this.#unpadded(reply) };
      this.counts[typeof outcome === 'string' ? outcome : 'ok']++;
      ended(outcome);
    };
    if (form === 'command') return { commands, expected: [], done };
    if (form === 'multi')
      return {
        commands: [['multi'], ...commands, ['exec']],
        expected: ['+OK', ...commands.map(() => '+QUEUED')],
        done,
      };
    const script =
      this.#scriptSha !== null && this.#prng.chance(0.7) ? ['evalsha', this.#scriptSha] : ['eval', SCRIPT];
    const args = commands.flatMap((each) => [String(each.length), ...each]);
    return { commands: [[...script, '0', ...args]], expected: [], done };
  }

  /** Converts a reply to the model's form. Throws for an error that neither a fault nor the model explains. */
  #unpadded(reply: Reply): Reply {
    if (Array.isArray(reply)) return (reply as readonly Reply[]).map((item) => this.#unpadded(item));
    if (typeof reply === 'string') return reply.replace(PADDED + this.#padding, PADDED);
    const error = errorOf(reply);
    if (error === null) return reply;
    const [modelled] = MODELLED_ERROR.exec(error) ?? [];
    if (modelled === undefined) throw new SimFailure(`a Redis client got an unexpected error: ${error}`);
    return { error: modelled };
  }

  /** Connects to a random server unless the actor has an open connection. Does not call `use` if that fails. */
  #connect(actor: Actor, use: (connection: RespClient) => void, failed: () => void): void {
    if (actor.connection?.state === 'open') return use(actor.connection);
    const { servers } = this.#setting;
    const connection = new RespClient(
      this.#setting,
      servers[this.#prng.below(servers.length)] as ClientServer,
    );
    actor.connection = connection;
    connection.onState = () => {
      connection.onState = () => undefined;
      if (connection.state === 'open') use(connection);
      else this.#after(RETRY_MS_MAX, failed);
    };
  }

  /** Sends one pipeline. Calls `next` when it has ended, or when there was no connection to send it on. */
  #send(actor: Actor, plan: Plan, next: () => void, timeoutMs?: number): void {
    const { world, say } = this.#setting;
    const use = (connection: RespClient): void => {
      const exchanges = plan([]);
      const commands = exchanges.flatMap((exchange) => exchange.commands);
      const handlers = exchanges.flatMap((exchange) => [
        ...exchange.expected.map((wanted) => (reply: Reply | undefined) => expect(reply, wanted)),
        (reply: Reply | undefined) => exchange.done(reply),
      ]);
      say(
        `${actor.name} sends to ${connection.serverId}: ${commands.map((args) => args.slice(0, args[0] === 'eval' ? 1 : 2).join(' ')).join(', ')}`,
      );
      const padded = commands.map((args) =>
        args.map((arg) => (arg.endsWith(PADDED) ? arg + this.#padding : arg)),
      );
      connection.send(padded, timeoutMs ?? world.clientTimeoutMs + BLOCK_MS_MAX, (reply, at) => {
        handlers[at]?.(reply);
        if (at < commands.length - 1) return;
        say(`${actor.name} ${reply === undefined ? 'is disconnected' : 'has all replies'}`);
        if (reply === undefined) this.#after(RETRY_MS_MAX, next);
        else next();
      });
    };
    this.#connect(actor, use, next);
  }

  /** Keeps one subscription, by name or by pattern, on changing connections. */
  #subscribe(name: string): void {
    const { world, say } = this.#setting;
    const again = (): void => (this.#working ? this.#subscribe(name) : undefined);
    const use = (connection: RespClient): void => {
      const subscription = this.#messages.subscribe(`${name} on server ${connection.serverId}`, this.#now());
      const args = this.#prng.chance(0.5) ? ['subscribe', CHANNEL] : ['psubscribe', 'n*s'];
      this.#subscribers.set(connection, subscription);
      connection.onMessage = (message) => void subscription.payloads.push((message as Args).at(-1) as string);
      connection.onState = () => {
        this.#subscribers.delete(connection);
        this.#after(RETRY_MS_MAX, again);
      };
      connection.send([args], world.clientTimeoutMs, (reply) => {
        if (reply === undefined) return;
        if (REFUSAL.test(errorOf(reply) ?? '')) return connection.close();
        expect(JSON.stringify(reply), JSON.stringify([...args, 1]));
        say(`${subscription.name} has subscribed`);
        subscription.confirmedMs = this.#now();
      });
    };
    this.#connect({ name, connection: null }, use, again);
  }
}

function expect(reply: Reply | undefined, wanted: string): void {
  if (reply !== undefined && reply !== wanted)
    throw new SimFailure(`a Redis client expected ${wanted} and got ${JSON.stringify(reply)}`);
}
