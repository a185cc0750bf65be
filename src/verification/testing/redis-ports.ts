import { limits } from '../../base/limits.ts';
import { silentLogger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { Admission } from '../../server/listeners/admission.ts';
import type { ClientStream } from '../../server/listeners/client-port.ts';
import { SocketPort } from '../../server/listeners/socket-port.ts';
import { announceFailovers } from '../../server/protocols/redis/commands/sentinel.ts';
import type { RedisAddress, RedisSetup } from '../../server/protocols/redis/redis-client.ts';
import { RedisConnection } from '../../server/protocols/redis/redis-connection.ts';
import type { Service } from '../../server/service/service.ts';
import type { SimProcess } from '../sim/process.ts';
import type { SimServer } from '../sim/sim-server.ts';

const HOST = '127.0.0.1';

/** A loopback port for each server of a test cluster. A port stays open while its server is down, and then drops connections. */
export class RedisPorts {
  readonly #servers: readonly SimServer[];
  readonly #requestTimeoutMs: number;
  readonly #ports: readonly SocketPort[];
  readonly #setups = new WeakMap<Service, RedisSetup>();

  constructor(servers: readonly SimServer[], requestTimeoutMs: number) {
    this.#servers = servers;
    this.#requestTimeoutMs = requestTimeoutMs;
    const options = { port: 0, host: HOST, clock: nodeClock, logger: silentLogger, tls: null };
    this.#ports = servers.map(() => new SocketPort(options));
  }

  async open(): Promise<void> {
    for (const server of this.#servers)
      await this.#ports[server.id]?.open((stream) => this.#accept(server, stream));
  }

  addressOf(id: number): RedisAddress {
    return { id, host: HOST, port: this.#ports[id]?.port ?? 0 };
  }

  /** Resolves once all connections have closed, which they do when their servers stop. */
  async close(): Promise<void> {
    await Promise.all(this.#ports.map((port) => new Promise<void>((resolve) => port.close(resolve))));
  }

  #accept(server: SimServer, stream: ClientStream): boolean {
    const { process, service } = server;
    if (process === null || service === null) {
      stream.destroy();
      return false;
    }
    const setup = this.#setups.get(service) ?? this.#setUp(server, process, service);
    const connection = new RedisConnection(setup, stream);
    setup.admission.join(connection);
    connection.opened();
    const forget = server.onEnd(() => stream.destroy());
    // The queue keeps events in order across the end of a pause.
    const events: (() => void)[] = [];
    const enter = (event: () => void): void => {
      events.push(event);
      process.enter(() => events.shift()?.());
    };
    const handler = {
      received: (chunk: Buffer) => enter(() => connection.received(chunk)),
      ended: () => enter(() => connection.ended()),
      drained: () => enter(() => connection.drained()),
    };
    stream.serve(handler, () => {
      forget();
      setup.admission.leave(connection);
      enter(() => connection.closed());
    });
    return true;
  }

  #setUp(server: SimServer, process: SimProcess, service: Service): RedisSetup {
    const { clock } = process;
    const servers = this.#servers;
    const setup: RedisSetup = {
      ...{
        service,
        clock,
        admission: new Admission({ clock }),
        masters: new Map(),
      },
      ...{ requestTimeoutMs: this.#requestTimeoutMs, valueBytesMax: limits.valueBytesCeiling },
      cluster: {
        masterName: 'kvraft',
        own: () => this.addressOf(server.id),
        others: () => servers.flatMap(({ id }) => (id === server.id ? [] : this.addressOf(id))),
        leader: () => server.open?.replica.leaderServer() ?? null,
        quorum: () => Math.floor(servers.length / 2) + 1,
        info: () => ({}),
        askAll: (request, done) =>
          clock.defer(() => done(servers.flatMap((each) => each.service?.redis.clients.run(request) ?? []))),
        probe: (id, done) => clock.defer(() => done(servers[id]?.isUp === true)),
      },
    };
    this.#setups.set(service, setup);
    const announcements = announceFailovers(setup);
    server.onEnd(() => announcements.cancel());
    return setup;
  }
}
