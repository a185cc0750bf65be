/** One side of a comparison: a primary, its replicas and their Sentinels, with what an operator can do to them and see of them. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { createPrng } from '#dist/base/prng.js';
import { poll } from '#dist/base/retry.js';
import { namesOf, REPLICATION_ROWS } from '#dist/operations/redis-server/directives.js';
import { freePorts } from '../../../support/ports.ts';
import { PATIENCE_MS } from '../../../support/redis-service.ts';
import { CLOSED } from '../../../support/server/protocols/redis/redis.ts';
import { configure } from '../choices.ts';
import { Side, type Command, type Program } from '../side.ts';
import { hasOwnUsers, MASTER_NAME, usersOf, type Directives, type Plan } from './plan.ts';

export const HOST = '127.0.0.1';
/** So long that a busy machine causes no failover. An action that wants one shortens it. */
export const DOWN_AFTER_MS = 120_000;

/** A probe logs in at every server, so more frequent ones would slow down what they wait for. */
export const POLLING = { delayMs: 200, timeoutMs: PATIENCE_MS };

/** Shortens the periods of Valkey's Sentinel, and keeps a busy machine from suspending it. */
const HURRY =
  'SENTINEL DEBUG info-period 300 ping-period 300 ask-period 300 publish-period 300 tilt-trigger 600000';

/** The directives and commands that any deployment has got, by their names in the product's tables. */
export const exercised = new Set<string>();

export type Fields = Record<string, string>;

/** A server or a Sentinel. The next start applies its changed fields. */
export interface Instance {
  readonly side: Side;
  /** The port at which the others reach it, which is its TLS port if it has one. */
  readonly port: number;
  /** Its `replicaof`, or the server that a Sentinel monitors. */
  follows: Instance | null;
  /** The passwords that it accepts from replicas and Sentinels. */
  passwords: readonly string[];
  /** The password with which it logs in at a server. */
  password: string;
  /** What only its own configuration says. */
  own: Directives;
  /** Whether its master is expected to refuse it. */
  isShutOut: boolean;
}

const isRunning = ({ side }: Instance): boolean => side.isRunning;

/** Parses the text of INFO. */
export const fieldsIn = (reply: string): Fields =>
  Object.fromEntries(Array.from(reply.matchAll(/ (\w+):(\S*)/g), ([, name, value]) => [name!, value!]));

/** The strings in a reply, which must have no spaces. */
export const wordsIn = (reply: string): string[] =>
  Array.from(reply.matchAll(/\$\d+ (\S*)/g), ([, word]) => word!);

export class Deployment {
  /** Their names are their positions: A, B and C. Between two actions, A is the master. */
  readonly servers: Instance[];
  /** X, Y and Z. */
  readonly sentinels: readonly Instance[];
  spelling: number;
  readonly #program: Program;
  readonly #plan: Plan;

  private constructor(program: Program, plan: Plan, instances: readonly Instance[]) {
    this.#program = program;
    this.#plan = plan;
    this.spelling = plan.spelling;
    this.servers = instances.slice(0, 1 + plan.replicas);
    this.sentinels = instances.slice(1 + plan.replicas);
    for (const { side } of this.servers) side.login = 'AUTH admin admin';
    const { requirepass } = plan.sentinelDirectives;
    if (requirepass != null) for (const { side } of this.sentinels) side.login = `AUTH ${requirepass}`;
  }

  static async create(t: TestContext, program: Program, plan: Plan): Promise<Deployment> {
    const instances: Instance[] = [];
    while (instances.length < 1 + plan.replicas + plan.sentinels) {
      const side = await Side.create(t, program);
      const port = 'tls-replication' in plan.tls ? (await freePorts(1))[0]! : side.port;
      const secrets = { passwords: ['first'], password: 'first' };
      instances.push({ side, port, follows: instances[0] ?? null, ...secrets, own: {}, isShutOut: false });
    }
    return new Deployment(program, plan, instances);
  }

  get(name: string): Instance {
    return this.servers['ABC'.indexOf(name)] ?? this.sentinels['XYZ'.indexOf(name)] ?? assert.fail(name);
  }

  nameOf(instance: Instance): string {
    return 'ABC'[this.servers.indexOf(instance)] ?? 'XYZ'[this.sentinels.indexOf(instance)] ?? 'a stranger';
  }

  /** The end of each log, for the report of a failure. */
  get logs(): string {
    return [...this.servers, ...this.sentinels]
      .map((each) => `--- ${this.nameOf(each)}, port ${each.port}\n${each.side.server.log.slice(-3_000)}`)
      .join('\n');
  }

  /** Writes the files of an instance. */
  configure(instance: Instance): void {
    const plan = this.#plan;
    const isSentinel = this.sentinels.includes(instance);
    const all: Directives = {
      ...plan.tls,
      ...(instance.port !== instance.side.port && { 'tls-port': instance.port }),
      ...(isSentinel ? this.#sentinelDirectives(instance) : this.#serverDirectives(instance)),
      ...instance.own,
    };
    const directives = Object.entries(all).flatMap(([name, value]) =>
      value === null ? [] : [[this.#spell(name), value] as const],
    );
    for (const [name] of directives)
      exercised.add(`directive ${name.split(' ', isSentinel ? 2 : 1).join(' ')}`);
    const lines = directives.map(([name, value]) => `${name} ${this.#expand(String(value))}`);
    if (isSentinel) return instance.side.configure({ lines, flags: ['--sentinel'] });
    const isInAclFile = (name: string): boolean => plan.hasAclFile && name.startsWith('user ');
    instance.side.configure({
      ...configure(
        createPrng(plan.layout),
        Object.fromEntries(directives.filter(([name]) => !isInAclFile(name))),
      ),
      ...(plan.hasAclFile && { users: lines.filter(isInAclFile) }),
    });
  }

  #serverDirectives({ follows, passwords, password }: Instance): Directives {
    const plan = this.#plan;
    return {
      ...{ ...plan.directives, ...usersOf(plan, passwords) },
      ...{ masterauth: password, masteruser: hasOwnUsers(plan) ? 'replica' : null },
      replicaof: follows && `${HOST} ${follows.port}`,
    };
  }

  #sentinelDirectives(sentinel: Instance): Directives {
    return {
      [`sentinel monitor ${MASTER_NAME}`]: `${HOST} ${sentinel.follows!.port} 2`,
      [`sentinel auth-pass ${MASTER_NAME}`]: sentinel.password,
      [`sentinel auth-user ${MASTER_NAME}`]: hasOwnUsers(this.#plan) ? 'sentinel' : null,
      [`sentinel down-after-milliseconds ${MASTER_NAME}`]: DOWN_AFTER_MS,
      [`sentinel failover-timeout ${MASTER_NAME}`]: 10_000,
      'sentinel myid': String(this.sentinels.indexOf(sentinel)).repeat(40),
      ...this.#plan.sentinelDirectives,
    };
  }

  #spell(name: string): string {
    const names = REPLICATION_ROWS.map(namesOf).find(([first]) => first === name) ?? [name];
    return names[this.spelling % names.length]!;
  }

  /** Replaces `<A>` with the address of that instance. */
  #expand(text: string): string {
    return text.replaceAll(/<([A-Z])>/g, (_, name: string) => `${HOST} ${this.get(name).port}`);
  }

  /** Starts instances with new files, as a container does that copies them from a template. */
  async start(...instances: readonly Instance[]): Promise<void> {
    for (const instance of instances) this.configure(instance);
    await this.resume(...instances);
  }

  /** Starts instances with the files that they have, which Valkey may have rewritten. */
  async resume(...instances: readonly Instance[]): Promise<void> {
    for (const { side } of instances) side.launch();
    for (const instance of instances) {
      const { side } = instance;
      const responds = async (): Promise<boolean> => {
        assert.ok(side.isRunning, side.server.log);
        return !/^(closed|-LOADING)/.test(await side.ask('PING'));
      };
      assert.ok(await poll(responds, POLLING), `${this.nameOf(instance)} does not respond`);
      if (this.#program === 'valkey-server' && this.sentinels.includes(instance))
        assert.equal(await side.ask(HURRY), '+OK');
    }
  }

  async stop(signal: NodeJS.Signals, ...instances: readonly Instance[]): Promise<void> {
    // Valkey ignores SIGTERM while it writes its first append-only file.
    if (this.#program === 'valkey-server') for (const { side } of instances) await side.settle();
    await Promise.all(instances.map(({ side }) => side.server.stop(signal)));
  }

  /** Returns the last reply. A string can have addresses such as `<A>`. */
  async ask({ side }: Instance, ...commands: readonly Command[]): Promise<string> {
    const expanded = commands.map((each) =>
      typeof each === 'string' ? this.#expand(each).split(' ') : each,
    );
    for (const [first = '', second = ''] of expanded)
      for (const name of [first, `${first}|${second}`]) exercised.add(`command ${name.toLowerCase()}`);
    return (await side.askAll(...expanded)).at(-1) ?? CLOSED;
  }

  /** Probes the running ones among these instances, and returns the results by their names. */
  async probe(
    instances: readonly Instance[],
    probe: (instance: Instance) => Promise<string>,
  ): Promise<Fields> {
    const results = instances
      .filter(isRunning)
      .map(async (each) => [this.nameOf(each), await probe(each)] as const);
    return Object.fromEntries(await Promise.all(results));
  }

  #serverAt(port: string | undefined): Instance | undefined {
    return this.servers.find((server) => [server.port, server.side.port].includes(Number(port)));
  }

  nameAt(port: string | undefined): string {
    const server = this.#serverAt(port);
    return server === undefined ? 'no server' : this.nameOf(server);
  }

  async #replicationOf(server: Instance): Promise<Fields> {
    return fieldsIn(await this.ask(server, 'INFO replication'));
  }

  async #masterOf(sentinel: Instance): Promise<string | undefined> {
    return wordsIn(await this.ask(sentinel, `SENTINEL GET-MASTER-ADDR-BY-NAME ${MASTER_NAME}`))[1];
  }

  /** What INFO says, and what ROLE and HELLO say if they contradict it. */
  async #roleOf(server: Instance): Promise<string> {
    const [text = '', reply = '', hello = ''] = await server.side.askAll(
      'INFO replication',
      'ROLE',
      'HELLO 2',
    );
    const info = fieldsIn(text);
    const { role = text, master_port: port, master_link_status: link } = info;
    const others = [wordsIn(reply)[0], /role \$\d+ (\w+)/.exec(hello)?.[1]?.replace('replica', 'slave')];
    if (others.some((other) => other !== role)) return `${role}, but also ${others.join(' and ')}`;
    if (role === 'slave') return link === 'up' ? `replica of ${this.nameAt(port)}` : 'replica without a link';
    const replicas = Object.values(info).flatMap((text) => /port=(\d+),state=online/.exec(text)?.[1] ?? []);
    if (server.own['replica-priority'] === 0) return 'master in spite of the priority 0';
    return ['master', ...replicas.map((each) => this.nameAt(each)).sort()].join(' ').replace(' ', ' of ');
  }

  /** The role of each server, and the master that each Sentinel names. */
  async roles(): Promise<Fields> {
    return {
      ...(await this.probe(this.servers, (server) => this.#roleOf(server))),
      ...(await this.probe(
        this.sentinels,
        async (each) => `names ${this.nameAt(await this.#masterOf(each))}`,
      )),
    };
  }

  /**
   * The two sides can elect different servers, so the names follow the roles. Under Sentinels, their master becomes A, and a stopped
   * server B. Without them, a master that stands in for a stopped A becomes B.
   */
  async rename(): Promise<void> {
    const sentinel = this.sentinels.find(isRunning);
    if (sentinel !== undefined) {
      const master = this.#serverAt(await this.#masterOf(sentinel));
      const rank = (server: Instance): number => (server === master ? 0 : isRunning(server) ? 2 : 1);
      this.servers.sort((a, b) => rank(a) - rank(b));
    } else if (this.servers[2] !== undefined && !isRunning(this.get('A'))) {
      if ((await this.#replicationOf(this.get('C')))['role'] === 'master')
        this.servers.push(...this.servers.splice(1, 1));
    }
  }

  /** Whether Valkey has done all that the last action causes, and has replicated all earlier writes. */
  async isSettled(): Promise<boolean> {
    const running = this.servers.filter(isRunning);
    const infos = new Map<Instance | undefined, Fields>();
    for (const server of running) infos.set(server, await this.#replicationOf(server));
    for (const server of running) {
      const info = await this.#replicationOf(server);
      if (info['master_failover_state'] !== 'no-failover') return false;
      const isServed = (replica: Instance): boolean => {
        const master = this.#serverAt(infos.get(replica)!['master_port']);
        return !replica.isShutOut && infos.has(master);
      };
      const replicas = running.filter(
        (each) => isServed(each) && this.#serverAt(infos.get(each)!['master_port']) === server,
      );
      const online = Object.values(info).filter((text) => text.includes('state=online'));
      if (online.length !== replicas.length || info['role'] !== infos.get(server)!['role']) return false;
      if (info['role'] === 'master') continue;
      if ((info['master_link_status'] === 'up') !== isServed(server)) return false;
      const offset = infos.get(this.#serverAt(info['master_port']))?.['master_repl_offset'];
      if (isServed(server) && Number(info['slave_repl_offset']) < Number(offset)) return false;
    }
    return this.#agreesWithSentinels(infos);
  }

  /** Whether all Sentinels name the only master, and have seen its replicas and each other. */
  async #agreesWithSentinels(infos: ReadonlyMap<Instance | undefined, Fields>): Promise<boolean> {
    for (const sentinel of this.sentinels.filter(isRunning)) {
      const master = this.#serverAt(await this.#masterOf(sentinel));
      const follows = ([server, { master_port: port }]: [Instance | undefined, Fields]): boolean =>
        this.#serverAt(port) === (server === master ? undefined : master);
      if (!infos.has(master) || !infos.entries().every(follows)) return false;
      const state = wordsIn(await this.ask(sentinel, `SENTINEL MASTER ${MASTER_NAME}`));
      const valueOf = (name: string): string | undefined => state[state.indexOf(name) + 1];
      if (valueOf('flags') !== 'master' || valueOf('num-other-sentinels') !== '2') return false;
      const replicas = await this.ask(sentinel, `SENTINEL REPLICAS ${MASTER_NAME}`);
      const usable = replicas.match(/flags \$5 slave (?:(?!flags).)*master-link-status \$2 ok/g) ?? [];
      if (usable.length < infos.size - 1) return false;
    }
    return true;
  }
}
