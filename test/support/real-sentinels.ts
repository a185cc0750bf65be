/** A Redis master with one replica, and the real Sentinels that monitor it. */
import type { TestContext } from 'node:test';
import type { RedisReply } from '#dist/api/collections/commands.js';
import { RedisConnection } from '#dist/migration/redis/redis-connection.js';
import { startRedis } from '../fuzz/redis-differential/server-process.ts';
import { freePorts } from './ports.ts';
import { until } from './processes.ts';
import { programFile, type ProgramName } from './programs.ts';
import { ask, RealRedis } from './real-redis.ts';

export const MASTER_NAME = 'shop';

export interface RealSentinel {
  readonly port: number;
  readonly ask: (...args: (string | number)[]) => Promise<RedisReply>;
  readonly kill: () => Promise<void>;
}

export interface SentinelSetup {
  readonly program?: ProgramName;
  readonly count?: number;
  /** More flags for each Sentinel. */
  readonly flags?: readonly string[];
}

export class MonitoredRedis {
  master: RealRedis;
  replica: RealRedis;
  readonly sentinels: readonly RealSentinel[];
  readonly url: string;

  private constructor(master: RealRedis, replica: RealRedis, sentinels: readonly RealSentinel[]) {
    this.master = master;
    this.replica = replica;
    this.sentinels = sentinels;
    this.url = `redis+sentinel://${sentinels.map(({ port }) => `127.0.0.1:${port}`).join()}/${MASTER_NAME}`;
  }

  static async start(t: TestContext, setup: SentinelSetup = {}): Promise<MonitoredRedis> {
    const { program = 'redis-server', count = 1, flags = [] } = setup;
    const settings = ['--repl-diskless-sync-delay', '0', '--repl-backlog-size', '16mb'];
    const master = await RealRedis.start(t, program, settings);
    const replica = await RealRedis.start(t, program, [
      ...settings,
      '--replicaof',
      '127.0.0.1',
      `${master.port}`,
    ]);
    await until('the replica is in sync', async () =>
      ((await replica.ask('INFO')) as string).includes('master_link_status:up'),
    );
    // If it were promoted with an empty backlog, it would look like a master that has restarted with older data.
    await master.ask('PUBLISH', 'setup', '');
    await until('the replica has a backlog', async () =>
      /^repl_backlog_histlen:[1-9]/m.test((await replica.ask('INFO')) as string),
    );
    const sentinels = await Promise.all(
      Array.from({ length: count }, () => startSentinel(t, program, flags)),
    );
    for (const sentinel of sentinels) {
      await sentinel.ask('SENTINEL', 'MONITOR', MASTER_NAME, '127.0.0.1', master.port, (count >> 1) + 1);
      await until('Sentinel knows the replica', async () =>
        /master-link-status,ok/.test(String(await sentinel.ask('SENTINEL', 'REPLICAS', MASTER_NAME))),
      );
    }
    for (const sentinel of sentinels)
      await until('the Sentinels know each other', () =>
        sentinel.ask('SENTINEL', 'CKQUORUM', MASTER_NAME).catch(() => false),
      );
    return new MonitoredRedis(master, replica, sentinels);
  }

  /** Makes a Sentinel read the master's replicas again, and returns how many it lists. */
  async countReplicas(): Promise<number> {
    const [first] = this.sentinels as [RealSentinel];
    await first.ask('SENTINEL', 'RESET', MASTER_NAME);
    const replicas = (): Promise<RedisReply> => first.ask('SENTINEL', 'REPLICAS', MASTER_NAME);
    await until('Sentinel finds the replica', async () => /link-status,ok/.test(String(await replicas())));
    return ((await replicas()) as RedisReply[]).length;
  }

  /** Promotes the replica. The old master keeps accepting writes for at least eight seconds. */
  async failOver(): Promise<void> {
    const [first] = this.sentinels as [RealSentinel];
    await until('the failover starts', () =>
      first.ask('SENTINEL', 'FAILOVER', MASTER_NAME).catch(() => false),
    );
    await this.promoted();
  }

  /** Waits until all Sentinels have finished promoting the replica. */
  async promoted(): Promise<void> {
    for (const sentinel of this.sentinels)
      await until(
        'the failover ends',
        async () =>
          String(await sentinel.ask('SENTINEL', 'MASTER', MASTER_NAME)).includes(
            `,port,${this.replica.port},`,
          ),
        90_000,
      );
    [this.master, this.replica] = [this.replica, this.master];
    for (const server of [this.master, this.replica]) server.reconnect();
  }
}

export async function startSentinel(
  t: TestContext,
  program: ProgramName,
  flags: readonly string[],
): Promise<RealSentinel> {
  const server = await startRedis(programFile(program), freePorts, ['--sentinel', ...flags]);
  const connection = new RedisConnection(`redis://127.0.0.1:${server.port}`, { timeout: 60_000 }, 'test');
  t.after(() => (connection.close(), server.close()));
  (await server.connect()).destroy();
  return { port: server.port, ask: (...args) => ask(connection.send, ...args), kill: () => server.close() };
}
