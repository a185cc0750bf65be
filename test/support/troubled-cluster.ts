/** A cluster with the faults that an operator should be able to find in the console. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import type { BrowserContextOptions, Page } from 'playwright-core';
import { connect } from '#dist/client/index.js';
import { ConsoleFixture } from './browser.ts';
import { freePorts } from './ports.ts';

const PASSWORD = 'a long password';
export const SLOW_SCRIPT = `local sum = 0 for i = 1, 1000000 do sum = sum + i % 7 end return redis.call('set', KEYS[1], sum)`;

export async function logInAt(page: Page, user: string): Promise<void> {
  await page.getByLabel('User', { exact: true }).fill(user);
  await page.getByLabel('Password').fill(PASSWORD);
  await page.keyboard.press('Enter');
  await page.getByRole('button', { name: 'Log out' }).waitFor();
}

/**
 * Three servers with the administrator `ada`. Through server 0, the user `shop` reads the hot key `product:42`, runs a slow script on
 * `report:daily`, and fills `events:click:`. The user `viewer` tries to write `config:theme`.
 */
export class TroubledCluster implements AsyncDisposable {
  readonly fixture: ConsoleFixture;
  readonly #redisPort: number;
  readonly #clients: Redis[] = [];
  #load: Promise<void> = Promise.resolve();
  #isLoaded = false;

  private constructor(fixture: ConsoleFixture, redisPort: number) {
    this.fixture = fixture;
    this.#redisPort = redisPort;
  }

  static async open(): Promise<TroubledCluster> {
    const ports = await freePorts(3);
    const fixture = await ConsoleFixture.open(3, {}, (id) => ({ RedisPort: ports[id] }));
    const troubled = new TroubledCluster(fixture, ports[0] as number);
    try {
      await troubled.#addUsers();
      await troubled.#plant();
      return troubled;
    } catch (error) {
      await troubled[Symbol.asyncDispose]();
      throw error;
    }
  }

  async #addUsers(): Promise<void> {
    const { client, cluster } = this.fixture;
    await client.access.setRole('writer', { write: ['redis/'] });
    await client.access.setRole('reader', { read: ['redis/0/config:'] });
    for (const [user, role] of Object.entries({ ada: 'admin', shop: 'writer', viewer: 'reader' }))
      await client.access.setUser(user, { password: PASSWORD, roles: [role] });
    const servers = `127.0.0.1:${cluster.address(0).ClientPort}`;
    await using admin = await connect({ servers, user: 'ada', password: PASSWORD });
    await admin.access.enable();
    await cluster.converged();
  }

  #client(username: string, connectionName: string): Redis {
    const redis = new Redis({
      host: '127.0.0.1',
      port: this.#redisPort,
      username,
      password: PASSWORD,
      connectionName,
    });
    this.#clients.push(redis.on('error', () => undefined));
    return redis;
  }

  async #plant(): Promise<void> {
    const [web, collector] = [this.#client('shop', 'storefront'), this.#client('shop', 'collector')];
    const dashboard = this.#client('viewer', 'dashboard');
    for (let id = 0; id < 50; id++) await web.set(`product:${id}`, 'x'.repeat(200));
    await web.set('sess:0123456789abcdef', '{}');
    for (const colour of ['grey', 'teal']) await web.hset('config:theme', 'colour', colour);
    await this.#client('shop', 'nightly-report').eval(SLOW_SCRIPT, 1, 'report:daily');
    let events = 0;
    const round = async (): Promise<unknown> =>
      Promise.all([
        ...Array.from({ length: 50 }, (_, at) => web.get(`product:${at < 45 ? 42 : (events + at) % 40}`)),
        collector.set(`events:click:${events++}`, 'x'.repeat(5_000)),
        assert.rejects(dashboard.hset('config:theme', 'colour', 'red'), /NOPERM/),
      ]);
    while (events < 40) await round();
    await collector.set('events:view:1', 'x');
    this.#isLoaded = true;
    this.#load = (async () => {
      while (this.#isLoaded) await Promise.all([round(), sleep(100)]);
    })();
  }

  /** Ends the steady load of reads, writes and refusals. */
  stopLoad(): Promise<void> {
    this.#isLoaded = false;
    return this.#load;
  }

  /** Opens the console of server 0 in a new browser context, and logs in. */
  async logIn(user: string, route: string, options?: BrowserContextOptions): Promise<Page> {
    const page = await this.fixture.page(0, route, options);
    await logInAt(page, user);
    return page;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await using _ = this.fixture;
    await this.stopLoad().finally(() => this.#clients.forEach((redis) => redis.disconnect()));
  }
}
