/** The membership of pods, with real servers in this process and a StatefulSet that the test controls. */
import assert from 'node:assert/strict';
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { connect } from 'kvraft';
import { silentLogger } from '#dist/base/logger.js';
import { connectAsOwner } from '#dist/operations/serve/owner-client.js';
import { statusesOf } from '#dist/server/peers/admin-client.js';
import { PodConfig } from '#dist/server/pod/pod-config.js';
import { Pod, type PodSetup } from '#dist/server/pod/pod.js';
import type { ServerStatus } from '#dist/server/status/status.js';
import { kvraft } from '../../support/command.ts';
import { freePorts } from '../../support/ports.ts';
import { until } from '../../support/processes.ts';
import { flipBit } from '../../support/damage.ts';

const TIMEOUT_MS = 90_000;
const READY = /"ready":true/;
const hostOf = (id: number): string => `127.0.0.${id + 1}`;

class Pods {
  replicas = 0;
  isApiDown = false;
  /** The declared users of the pods that start from now on. */
  users: PodSetup['users'];
  readonly #directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  readonly #ports: Readonly<Record<'ClientPort' | 'LogPort' | 'HttpPort', number>>;
  readonly #pods = new Map<number, Pod>();
  /** How often each pod has asked for the number of replicas. */
  readonly #checks = new Map<number, number>();
  readonly #log: string[] = [];
  readonly #keys: string[] = [];

  private constructor([ClientPort = 0, LogPort = 0, HttpPort = 0]: readonly number[]) {
    this.#ports = { ClientPort, LogPort, HttpPort };
  }

  static async create(): Promise<Pods> {
    return new Pods(await freePorts(3));
  }

  volume(id: number): string {
    return join(this.#directory, `data-${id}`);
  }

  start(...ids: number[]): void {
    for (const serverId of ids) {
      const path = this.volume(serverId);
      mkdirSync(path, { recursive: true });
      const template = { path, founding: 'all', servers: [{ Id: 0, ...this.#ports }] };
      const config = new PodConfig({ template, file: join(path, 'config.json'), hostOf, environment: {} });
      const answer = <T>(value: T): Promise<T> =>
        this.isApiDown ? Promise.reject(new Error('the API is down')) : Promise.resolve(value);
      const statefulSet = {
        replicas: () => {
          this.#checks.set(serverId, (this.#checks.get(serverId) ?? 0) + 1);
          return answer(this.replicas);
        },
        hasVolume: (id: number) => answer(existsSync(this.volume(id))),
      };
      const log = (_: object, message: string): void => void this.#log.push(`${serverId}: ${message}`);
      const logger = { ...silentLogger, info: log, warn: log, error: log };
      const setup = { serverId, config, statefulSet, logger, keys: { tls: null, secret: null } };
      this.#pods.set(
        serverId,
        new Pod({ ...setup, users: this.users, checkEveryMs: 200, onFatal: assert.ifError }),
      );
    }
  }

  /** Stops pods as SIGTERM does. */
  async terminate(...ids: number[]): Promise<void> {
    const terminate = async (id: number): Promise<void> => {
      await this.#pods.get(id)?.leave();
      await this.kill(id);
    };
    await Promise.all(ids.map(terminate));
  }

  /** Stops pods without letting them leave. */
  async kill(...ids: number[]): Promise<void> {
    await Promise.all(ids.flatMap((id) => this.#pods.get(id)?.stop() ?? []));
    for (const id of ids) this.#pods.delete(id);
  }

  async loseVolume(...ids: number[]): Promise<void> {
    await this.kill(...ids);
    for (const id of ids) rmSync(this.volume(id), { recursive: true });
    this.start(...ids);
  }

  /** Creates and deletes all affected pods at once, as the StatefulSet controller does. */
  async scale(replicas: number): Promise<void> {
    this.replicas = replicas;
    this.start(...this.#ordinals.filter((id) => !this.#pods.has(id)));
    await this.terminate(...[...this.#pods.keys()].filter((id) => id >= replicas));
  }

  statuses(ids = [...this.#pods.keys()]): Promise<ServerStatus[]> {
    return statusesOf(ids.map((id) => ({ host: hostOf(id), port: this.#ports.LogPort })));
  }

  /** Waits until the response to a pod's readiness check matches. */
  async readiness(id: number, expected: RegExp): Promise<void> {
    const url = `http://${hostOf(id)}:${this.#ports.HttpPort}/readyz`;
    const ask = async (): Promise<string> => (await fetch(url)).text();
    await this.until(`the readiness of pod ${id} matches ${expected}`, async () =>
      expected.test(await ask().catch(String)),
    );
  }

  async logged(start: string): Promise<void> {
    await this.until(`a pod logs ${start}`, () => this.#log.some((line) => line.startsWith(start)));
  }

  /** Waits until these pods have made enough checks to act, several times over. */
  async checked(...ids: number[]): Promise<void> {
    this.#checks.clear();
    await this.until('the pods have made their checks', () =>
      ids.every((id) => (this.#checks.get(id) ?? 0) > 9),
    );
  }

  /** Waits until exactly the desired pods are voters. Then checks all earlier writes on each, and adds one. */
  async settled(): Promise<ServerStatus> {
    const ids = this.#ordinals;
    const isSettled = ({ leaderId, voters, learners, waiting, reconfiguring }: ServerStatus): boolean =>
      leaderId !== null &&
      !reconfiguring &&
      voters.toSorted().join() === ids.join() &&
      learners.length === 0 &&
      waiting === '';
    const status = await this.until(`the voters are ${ids.join()}`, async () => {
      const all = await this.statuses(ids);
      return all.length === ids.length && all.every(isSettled) && all[0]?.clusterId !== '' && all[0];
    });
    for (const id of ids) {
      const servers = `${hostOf(id)}:${this.#ports.ClientPort}`;
      await using client = await connect({ servers, learnServers: false, timeout: TIMEOUT_MS });
      for (const key of this.#keys) assert.ok(await client.get(key), `${key} on server ${id}`);
      const key = `key-${this.#keys.length}`;
      await client.put(key, 'acknowledged');
      this.#keys.push(key);
    }
    return status;
  }

  until<T>(what: string, probe: () => Promise<T | false | undefined> | T | false): Promise<T> {
    return until<T>(what, async () => probe(), TIMEOUT_MS).catch((error: unknown) => {
      throw new Error([String(error), ...this.#log.slice(-60)].join('\n'));
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kill(...this.#pods.keys());
    rmSync(this.#directory, { recursive: true });
  }

  get #ordinals(): number[] {
    return Array.from({ length: this.replicas }, (_, id) => id);
  }
}

describe('pods', { concurrency: 3 }, () => {
  test('scale up from one, down to one, and up again over left-over and deleted volumes', async () => {
    await using pods = await Pods.create();
    await pods.scale(1);
    const { clusterId } = await pods.settled();
    for (const replicas of [3, 1]) {
      await pods.scale(replicas);
      await pods.settled();
    }
    rmSync(pods.volume(2), { recursive: true });
    await pods.scale(3);
    assert.equal((await pods.settled()).clusterId, clusterId);
    await pods.until('the old data is deleted', () =>
      readdirSync(join(pods.volume(1), 'server-1')).every((name) => !name.startsWith('replaced')),
    );
  });

  test('scale down although a surplus pod is dead', async () => {
    await using pods = await Pods.create();
    await pods.scale(3);
    await pods.settled();
    await pods.kill(1);
    // Server 2 cannot leave before server 1 is removed: servers 0 and 1 would have no quorum.
    await pods.scale(1);
    await pods.settled();
  });

  test('keep the quorum through a scale-down during which the Kubernetes API is down for long', async () => {
    await using pods = await Pods.create();
    await pods.scale(3);
    await pods.settled();
    pods.isApiDown = true;
    const scaled = pods.scale(1);
    await pods.logged('1: cannot stop yet');
    await pods.readiness(0, READY);
    pods.isApiDown = false;
    await scaled;
    await pods.settled();
  });

  test('stop one after the other, and all after an uninstallation', async () => {
    await using pods = await Pods.create();
    await pods.scale(3);
    await pods.settled();
    const first = pods.terminate(1);
    await pods.terminate(2);
    await pods.logged('1: cannot stop yet');
    await pods.readiness(0, READY);
    pods.start(2);
    await first;
    pods.start(1);
    await pods.settled();
    // An uninstallation also deletes the service account.
    pods.isApiDown = true;
    await pods.terminate(0, 1, 2);
  });

  test('stay members through restarts, scaling to zero, and an outage of the Kubernetes API', async () => {
    await using pods = await Pods.create();
    await pods.scale(3);
    await pods.settled();
    await pods.terminate(2);
    pods.start(2);
    await pods.settled();
    await pods.scale(0);
    await pods.scale(1);
    await pods.checked(0);
    pods.isApiDown = true;
    await pods.terminate(0);
    await pods.scale(3);
    assert.deepEqual((await pods.settled()).members.toSorted(), [0, 1, 2]);
  });

  test('rejoin each time that they lose a volume', async () => {
    await using pods = await Pods.create();
    await pods.scale(3);
    await pods.settled();
    for (const id of [0, 0, 1]) {
      await pods.loseVolume(id);
      await pods.settled();
    }
  });

  test('repair a volume whose identity is damaged', async () => {
    await using pods = await Pods.create();
    await pods.scale(3);
    await pods.settled();
    await pods.scale(0);
    const directory = join(pods.volume(1), 'server-1');
    flipBit(join(directory, 'identity.json'), 6);
    await pods.scale(3);
    await pods.settled();
    assert.ok(readdirSync(directory).includes('repairs.json'));
  });

  test('neither bootstrap nor rebuild while a majority has lost its volumes', async () => {
    await using pods = await Pods.create();
    await pods.scale(3);
    const { clusterId } = await pods.settled();
    const assertEmpty = async (...ids: number[]): Promise<void> => {
      await pods.checked(...ids);
      const found = await pods.until('the pods respond', async () => {
        const all = await pods.statuses(ids);
        return all.length === ids.length && all;
      });
      for (const status of found) assert.deepEqual([status.clusterId, status.term], ['', 0]);
    };
    await pods.scale(0);
    const aside = `${pods.volume(1)}-aside`;
    renameSync(pods.volume(1), aside);
    rmSync(pods.volume(0), { recursive: true });

    // The survivor is beyond the number of replicas, and the only pod has never seen it.
    await pods.scale(1);
    await assertEmpty(0);
    await pods.scale(3);
    await assertEmpty(0, 1);
    const [survivor] = await pods.statuses([2]);
    assert.deepEqual([survivor?.clusterId, survivor?.leaderId], [clusterId, null]);

    await pods.kill(1);
    rmSync(pods.volume(1), { recursive: true });
    renameSync(aside, pods.volume(1));
    pods.start(1);
    assert.equal((await pods.settled()).clusterId, clusterId);
  });

  test('with empty volumes join a survivor that is recovered while it runs', async () => {
    await using pods = await Pods.create();
    await pods.scale(3);
    const { clusterId } = await pods.settled();
    await pods.loseVolume(0, 1);
    await pods.checked(0, 1);
    const { code, stderr } = await kvraft(
      'recover',
      '2',
      '--yes',
      '--config',
      join(pods.volume(2), 'config.json'),
    );
    assert.equal(code, 0, stderr);
    assert.deepEqual((await pods.settled()).formerClusterIds, [clusterId]);
  });

  test('of a new cluster are not ready until authentication is enabled', async () => {
    await using pods = await Pods.create();
    let hasPassword = false;
    pods.users = {
      isRequired: true,
      lacksPassword: false,
      async update(server) {
        await using owner = await connectAsOwner(server, TIMEOUT_MS);
        if (!hasPassword || (await owner.access.list()).isOn) return;
        await owner.access.setUser('admin', { roles: ['admin'], password: 'admin secret' });
        await owner.access.enable();
      },
    };
    await pods.scale(1);
    await pods.readiness(0, /create the users/);
    hasPassword = true;
    await pods.readiness(0, READY);
  });

  test('of an existing cluster are ready before its leader has the declared users', async () => {
    await using pods = await Pods.create();
    await pods.scale(1);
    await pods.settled();
    pods.users = { isRequired: true, lacksPassword: false, update: async () => undefined };
    await pods.terminate(0);
    await pods.scale(2);
    for (const id of [0, 1]) await pods.readiness(id, READY);
  });

  test('bootstrap when the pods that could not be scheduled are scaled away', async () => {
    await using pods = await Pods.create();
    pods.replicas = 5;
    pods.start(0, 1, 2);
    await pods.checked(0, 1, 2);
    await pods.scale(3);
    await pods.settled();
  });
});
