import { createPrng, type Prng } from '../../../base/prng.ts';
import { RedisCommands } from '../../generators/redis-commands.ts';
import { SimFailure } from '../failure.ts';
import type { ClientServer } from '../rpc-server.ts';
import type { RedisClientsSetting } from './redis-clients.ts';
import { errorOf, RespClient, type Args } from './resp-client.ts';

/** Larger commands would take most of a simulation's time. */
const COMMAND_BYTES_MAX = 8_000;
const RETRY_MS_MAX = 40;
/** Blocking commands can wait forever, so the clients give up early. */
const PATIENCE_MS = 200;

/**
 * Redis clients that send random commands from the whole table. No model predicts the replies: the servers must agree on the state
 * hash after each entry, and each command must get exactly one reply.
 */
export class GeneratedRedisClients {
  readonly counts = { ok: 0, failed: 0, unknown: 0, undecided: 0 };
  readonly #setting: RedisClientsSetting;
  readonly #prng: Prng;
  #working = true;
  #active: number;
  #pipelines = 0;

  constructor(setting: RedisClientsSetting) {
    this.#setting = setting;
    this.#prng = createPrng(setting.prng.uint32());
    this.#active = setting.world.redisClients;
    for (let at = 0; at < this.#active; at++) {
      const profile = {
        mistakes: 0.02,
        members: 200,
        memberBytes: at % 2 === 0 ? 70 : 0,
        hasShortTtls: true,
      };
      this.#connect(`r${at}`, new RedisCommands(this.#prng, profile));
    }
  }

  stop(): void {
    this.#working = false;
  }

  get isIdle(): boolean {
    return this.#active === 0;
  }

  check(): null {
    return null;
  }

  #connect(name: string, generator: RedisCommands): void {
    const { servers, scheduler } = this.#setting;
    const prng = this.#prng;
    scheduler.schedule(0.1 + prng.float() * RETRY_MS_MAX, () => {
      if (!this.#working) return void this.#active--;
      const connection = new RespClient(this.#setting, servers[prng.below(servers.length)] as ClientServer);
      connection.onState = () => {
        if (connection.state === 'closed') this.#connect(name, generator);
        else this.#send(name, generator, connection, prng.chance(0.5) ? [['hello', '3']] : []);
      };
    });
  }

  #send(name: string, generator: RedisCommands, connection: RespClient, first: readonly Args[]): void {
    const { world, scheduler, say } = this.#setting;
    if (!this.#working || connection.state === 'closed') return connection.close();
    const mark = `pipeline ${++this.#pipelines}`;
    const commands = [...first, ...this.#draw(generator), ['echo', mark]];
    say(
      `${name} sends to ${connection.serverId}: ${commands.map(([command]) => JSON.stringify(command)).join(' ')}`,
    );
    connection.send(commands, PATIENCE_MS, (reply, at) => {
      this.counts[reply === undefined ? 'unknown' : errorOf(reply) === null ? 'ok' : 'failed']++;
      if (reply === undefined) return;
      const isLast = at === commands.length - 1;
      if (isLast !== (reply === mark) || JSON.stringify(reply).includes('ERR internal error'))
        throw new SimFailure(`${JSON.stringify(commands[at])} got the reply ${JSON.stringify(reply)}`);
      if (isLast)
        scheduler.schedule(this.#prng.float() * world.thinkMsMax, () =>
          this.#send(name, generator, connection, []),
        );
    });
  }

  #draw(generator: RedisCommands): Args[] {
    const prng = this.#prng;
    const drawn = prng.chance(0.1)
      ? generator.growth().slice(0, 20)
      : Array.from({ length: 1 + prng.below(10) }, () => generator.next());
    const commands = drawn.filter(
      (args) =>
        args.join().length <= COMMAND_BYTES_MAX &&
        (this.#setting.world.redisScripts || !/^(eval|script|fcall|function)/i.test(args[0] ?? '')),
    );
    return prng.chance(0.3) ? [['multi'], ...commands, ['exec']] : commands;
  }
}
