/** Starts, replaces and removes the containers of a deployment, as Compose or Kubernetes would. */
import { chmodSync, mkdirSync, rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { StatusRow } from '#dist/server/status/status.js';
import { COMMAND_MS_MAX, Docker, succeeded, type Container } from '../docker.ts';
import type { ImageStore } from '../image.ts';
import { until } from '../processes.ts';
import { originalOf } from '../redis-services.ts';
import { isRewriting } from '../redis-service.ts';
import { IMAGE, type Endpoint, type Service, type Shape, type ShapeFactory } from './shapes.ts';

export type System = 'original' | 'kvraft';

/** Each probe starts processes, which take the processors from the servers. */
const PROBE_INTERVAL_MS = 300;

/** The servers in the images of Redis and Valkey are built with this default. */
const UNPROTECTED = '--env=VALKEY_EXTRA_FLAGS=--protected-mode no';

export class Deployment {
  readonly docker: Docker;
  readonly shape: Shape;
  /** The image of the containers that start from now on. */
  system: System;
  /** When the latest container started, by `Date.now`. */
  startedAtMs = 0;
  readonly #running = new Set<Service>();
  readonly #ready = new Set<Service>();
  readonly #started: [name: string, container: Container][] = [];

  private constructor(docker: Docker, shape: Shape, system: System) {
    this.docker = docker;
    this.shape = shape;
    this.system = system;
  }

  /** Runs a scenario on a deployment that has settled. An error gets the ends of all containers' logs. */
  static async run<T>(
    store: ImageStore,
    create: ShapeFactory,
    system: System,
    scenario: (deployment: Deployment) => Promise<T>,
  ): Promise<T> {
    await using docker = new Docker(store);
    const deployment = new Deployment(docker, await create(docker), system);
    try {
      await deployment.up();
      await deployment.settled();
      return await scenario(deployment);
    } catch (cause) {
      const logs = deployment.#started.map(
        ([name, { address, log }]) => `--- ${name} at ${address}\n${log.split('\n').slice(-25).join('\n')}`,
      );
      throw new Error(`${logs.join('')}\n${String(cause)}`, { cause });
    }
  }

  /** The running servers, in the order of their definition. */
  get servers(): Service[] {
    const { servers, moreServers = [] } = this.shape;
    return [...servers, ...moreServers].filter((server) => this.#running.has(server));
  }

  get services(): Service[] {
    return [...this.#running];
  }

  /** Redis's replicas keep their writes to themselves, so its applications use the primary's name in the place of the shared one. */
  get endpoint(): Endpoint {
    const { endpoint, servers, sentinels } = this.shape;
    return this.system === 'kvraft' || sentinels !== undefined
      ? endpoint
      : { ...endpoint, host: servers[0]!.name };
  }

  /** The container gets a new address, unless the options have one. */
  async start(service: Service, ...more: string[]): Promise<void> {
    (await this.#create(service, more))();
  }

  /** Returns the function that starts the container. */
  async #create(service: Service, more: readonly string[] = []): Promise<() => void> {
    const { name, init, command, sidecars = [], emptyDirs = [] } = service;
    for (const volume of emptyDirs) this.createVolume(volume);
    const options = [`--name=${name}`, ...service.options, ...more];
    const { originalOptions = [] } = this.shape;
    const image =
      this.system === 'kvraft' ? [IMAGE] : [UNPROTECTED, ...originalOptions, ...originalOf(this.shape)];
    if (init !== undefined) {
      const container = await this.docker.run(
        ...options,
        `--entrypoint=${init[0]}`,
        ...image,
        ...init.slice(1),
      );
      succeeded(await container.main.ended(COMMAND_MS_MAX));
    }
    const start = await this.docker.create(...options, ...image, ...command);
    const starts = new Map([[name, start]]);
    for (const each of sidecars) {
      const pod = [`--name=${each.name}`, `--network=container:${name}`];
      starts.set(each.name, await this.docker.create(...pod, ...each.options, ...image, ...each.command));
    }
    return () => {
      for (const [each, run] of starts) this.#started.push([each, run()]);
      this.#running.add(service);
      this.startedAtMs = Date.now();
    };
  }

  async remove(service: Service, signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
    this.#running.delete(service);
    this.#ready.delete(service);
    const { sidecars = [] } = service;
    const hooks = [service, ...sidecars].flatMap(({ name, preStop }) =>
      signal === 'SIGTERM' && preStop !== undefined ? this.docker.container(name).exec(preStop) : [],
    );
    await Promise.all(hooks);
    await Promise.all(sidecars.map(({ name }) => this.docker.container(name).stop(signal)));
    await this.docker.remove(service.name, signal);
  }

  /** Replaces a volume with an empty one that every user can write to, as in Kubernetes. */
  createVolume(name: string): void {
    const directory = this.docker.volume(name);
    rmSync(directory, { recursive: true, force: true });
    mkdirSync(directory, { recursive: true });
    chmodSync(directory, 0o777);
  }

  removeVolume({ name }: Service): void {
    rmSync(this.docker.volume(name), { recursive: true });
  }

  /** Like Compose, this creates all containers before it starts them. */
  async up(): Promise<void> {
    const { servers, sentinels = [], isOrdered = false } = this.shape;
    if (isOrdered) return this.startInOrder([...servers, ...sentinels]);
    const starts = await Promise.all([...servers, ...sentinels].map((service) => this.#create(service)));
    for (const start of starts) start();
  }

  async startInOrder(services: readonly Service[]): Promise<void> {
    for (const service of services) {
      await this.start(service);
      await this.#healthy(service);
    }
  }

  async down(): Promise<void> {
    await Promise.all(this.services.map((service) => this.remove(service)));
  }

  /** Replaces the servers from the last to the first. As in a StatefulSet, only the probe delays the next one. */
  async roll(): Promise<void> {
    for (const server of this.servers.toReversed()) {
      await this.remove(server);
      await this.startInOrder([server]);
    }
  }

  /** The containers of the running Sentinels. */
  get sentinels(): Service[] {
    const { sentinels = [] } = this.shape;
    const sidecars = this.servers.flatMap((server) => server.sidecars?.slice(0, 1) ?? []);
    return [...sentinels.filter((sentinel) => this.#running.has(sentinel)), ...sidecars];
  }

  /** Sends commands, one on each line, and returns the replies, separated by spaces. */
  async ask({ name }: Service, commands: string, options = this.shape.cli): Promise<string> {
    const cli = ['redis-cli', ...options];
    const { stdout, stderr } = await this.docker.container(name).exec(cli, [], Buffer.from(`${commands}\n`));
    return (stdout + stderr).trim().replaceAll(/\r?\n/g, ' ');
  }

  askSentinel(sentinel: Service, commands: string): Promise<string> {
    return this.ask(sentinel, commands, ['-p', '26379', ...(this.shape.sentinelLogin ?? [])]);
  }

  /** Waits until monitoring shows one primary with all other servers as its replicas, and returns the primary. */
  async settled(): Promise<Service> {
    for (const service of this.services) await this.#healthy(service);
    let reports: string[] = [];
    const primary = await this.#poll('the servers have one primary', async () => {
      const { servers } = this;
      reports = await Promise.all(
        servers.map((server) => this.ask(server, 'info replication\ninfo persistence')),
      );
      if (reports.some(isRewriting)) return false;
      const at = reports.findIndex((report) => report.includes('role:master'));
      const online = reports[at]?.match(/state=online/g)?.length ?? 0;
      const linked = reports.filter((report) => report.includes('master_link_status:up')).length;
      return online >= servers.length - 1 && linked === servers.length - 1 && servers[at];
    }).catch((cause: unknown) => {
      throw new Error(`the servers have not settled:\n${reports.join('\n')}`, { cause });
    });
    for (const sentinel of this.sentinels)
      await this.#poll(`${sentinel.name} knows the replicas`, async () => {
        const replicas = await this.askSentinel(sentinel, `sentinel replicas ${this.shape.endpoint.name}`);
        return (replicas.match(/master-link-status ok/g)?.length ?? 0) >= this.servers.length - 1;
      });
    if (this.system === 'kvraft' && this.servers.length >= 3) await this.#hasThreeVoters(primary);
    return primary;
  }

  async #hasThreeVoters({ name }: Service): Promise<void> {
    await this.#poll('three voters are up', async () => {
      const { stdout } = await this.docker.container(name).exec(['kvraft', 'status', '--json']);
      const { servers = [] } = JSON.parse(stdout || '{}') as { servers?: StatusRow[] };
      return (
        servers.filter((row) => row.up && row.voters.length === 3 && row.voters.includes(row.id)).length === 3
      );
    });
  }

  async #healthy(service: Service): Promise<void> {
    for (const { name, health } of [service, ...(service.sidecars ?? [])])
      await this.#poll(
        `${name} passes its health check`,
        async () => (await this.docker.container(name).exec(health)).code === 0,
      );
    if (this.#ready.has(service)) return;
    this.#ready.add(service);
    if (service.readyAlias !== undefined) this.docker.addAlias(service.name, service.readyAlias);
  }

  #poll<T>(what: string, probe: () => Promise<T | undefined | false>): Promise<T> {
    const check = async (): Promise<T | undefined | false> => {
      for (const { name } of this.services.flatMap((service) => [service, ...(service.sidecars ?? [])]))
        if (!this.docker.container(name).isRunning) throw new Error(`${name} has exited`);
      const result = await probe();
      if (result) return result;
      await this.shape.reconcile?.(this);
      return sleep(PROBE_INTERVAL_MS, false);
    };
    return until(what, check, COMMAND_MS_MAX);
  }
}
