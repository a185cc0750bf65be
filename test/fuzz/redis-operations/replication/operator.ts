/** Applies each step of an action to both deployments, and compares what their clients see afterwards. */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { matchesGlob } from '#dist/base/glob.js';
import { poll } from '#dist/base/retry.js';
import { untilMembers } from '../../../support/redis-replicas.ts';
import { CLOSED } from '../../../support/server/protocols/redis/redis.ts';
import type { Kind } from '../difference-list.ts';
import { Pair } from '../pair.ts';
import type { Command } from '../side.ts';
import { outcomeOf } from '../surveys.ts';
import { Deployment, POLLING, wordsIn, type Fields, type Instance } from './deployment.ts';
import { differences } from './differences.ts';
import { MASTER_NAME, type Plan } from './plan.ts';

/** How long kvraft can take to reach the expected state. Once an action has failed, further waits only add details to the report. */
const CATCH_UP_MS = { usual: 90_000, afterFailure: 10_000 };

const WRITES = ['SET <key> 1', 'INCR <key>', 'RPUSH <key> 1', 'MSET <key> 1', 'XADD <key> * field 1'];

/** `ok`, or the code of the error. */
export const successOf = (reply: string): string =>
  reply === CLOSED || reply.startsWith('-') ? outcomeOf(reply).replace('-', '') : 'ok';

/** Names instances: `AB` stands for two servers. A deployment with one replica ignores C. */
type Names = string;

export class Operator {
  readonly pair: Pair<Deployment>;
  readonly plan: Plan;
  /** The keys that kvraft's master has acknowledged or served. None of them must ever be missing. */
  #ledger: string[] = [];
  #writes = 0;
  #catchUpMs = CATCH_UP_MS.usual;
  #lastReply = '';

  private constructor(pair: Pair<Deployment>, plan: Plan) {
    this.pair = pair;
    this.plan = plan;
  }

  static async create(t: TestContext, plan: Plan): Promise<Operator> {
    const valkey = await Deployment.create(t, 'valkey-server', plan);
    return new Operator(new Pair(valkey, await Deployment.create(t, 'kvraft', plan), differences), plan);
  }

  /** Leaves out the names that this deployment does not have. */
  existing(names: Names): string[] {
    const all = 'ABC'.slice(0, 1 + this.plan.replicas) + 'XYZ'.slice(0, this.plan.sentinels);
    return Array.from(names).filter((name) => all.includes(name));
  }

  #in(deployment: Deployment, names: Names): Instance[] {
    return this.existing(names).map((name) => deployment.get(name));
  }

  /** Changes the configuration for the next start. `follows` is the name of a server. */
  edit(names: Names, changes: Partial<Omit<Instance, 'follows'>> & { follows?: string | null }): void {
    const { follows, ...rest } = changes;
    for (const deployment of [this.pair.valkey, this.pair.kvraft])
      for (const instance of this.#in(deployment, names)) {
        Object.assign(instance, rest);
        if (follows !== undefined) instance.follows = follows === null ? null : deployment.get(follows);
      }
  }

  /** Makes one server the primary in all configurations. */
  appoint(primary: string): void {
    this.edit('ABCXYZ', { follows: primary });
    this.edit(primary, { follows: null });
  }

  async start(names: Names): Promise<void> {
    await this.pair.both((deployment) => deployment.start(...this.#in(deployment, names)));
  }

  async resume(names: Names): Promise<void> {
    await this.pair.both((deployment) => deployment.resume(...this.#in(deployment, names)));
  }

  async stop(names: Names, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    await this.pair.both((deployment) => deployment.stop(signal, ...this.#in(deployment, names)));
  }

  async restart(names: Names): Promise<void> {
    await this.stop(names);
    await this.start(names);
  }

  /** Kills instances, and empties their volumes. */
  async erase(names: Names): Promise<void> {
    await this.pair.both((deployment) =>
      Promise.all(this.#in(deployment, names).map(({ side }) => side.erase())),
    );
  }

  /** A subject has the form `step/replicas/name`, because what a failure causes depends on the number of replicas. */
  #subjectOf(step: string, name: string): string {
    return `${step}/${this.plan.replicas}/${name}`;
  }

  record(kind: Kind, step: string, [valkey, kvraft]: readonly [Fields, Fields]): void {
    for (const name of new Set([...Object.keys(valkey), ...Object.keys(kvraft)]))
      this.pair.record(kind, this.#subjectOf(step, name), [
        valkey[name] ?? 'absent',
        kvraft[name] ?? 'absent',
      ]);
  }

  /** Sends commands to one instance after the other, and compares the last replies. Returns true if kvraft has accepted all. */
  async send(step: string, names: Names, ...commands: readonly Command[]): Promise<boolean> {
    let isAccepted = true;
    for (const name of this.existing(names)) {
      const replies = await this.pair.both((deployment) => deployment.ask(deployment.get(name), ...commands));
      this.pair.record('reply', this.#subjectOf(step, name), [outcomeOf(replies[0]), outcomeOf(replies[1])]);
      this.#lastReply = replies[1];
      isAccepted &&= successOf(replies[1]) === 'ok';
    }
    return isAccepted;
  }

  /** Runs a command of kvraft beside a server, which must have asked for it in the last reply, or in that to a data command. */
  async followAdvice(step: string, name: string, command: string): Promise<void> {
    const { valkey, kvraft } = this.pair;
    const server = kvraft.get(name);
    const advice = `kvraft ${command}`;
    const probe = async (deployment: Deployment): Promise<Fields> => {
      const isAsked =
        deployment !== valkey &&
        (this.#lastReply.includes(advice) || (await kvraft.ask(server, 'DBSIZE')).includes(advice));
      return { [name]: isAsked ? advice : 'none' };
    };
    if ((await this.converge('question', step, probe))[name] !== advice) return;
    const { code, stdout, stderr } = await server.side.service.kvraft(command, '--yes');
    assert.equal(code, 0, stdout + stderr);
  }

  async settle(): Promise<void> {
    const { valkey } = this.pair;
    if (await poll(() => valkey.isSettled(), POLLING)) return;
    throw new Error(`Valkey does not settle: ${JSON.stringify(await valkey.roles())}\n${valkey.logs}`);
  }

  #isExpected(kind: Kind, subject: string, valkey: string | undefined, kvraft = 'absent'): boolean {
    const listed = differences.outcomeOf(kind, subject);
    return listed === undefined ? kvraft === valkey : matchesGlob(listed, kvraft);
  }

  /**
   * Waits until kvraft does what Valkey does, or exactly what the list says instead, and returns its results. So no wait takes its whole
   * time unless the test fails.
   */
  async converge(
    kind: Kind,
    step: string,
    probe: (deployment: Deployment) => Promise<Fields>,
  ): Promise<Fields> {
    await this.settle();
    // Valkey is asked each time too, because its Sentinels keep some flags for a while.
    const [expected, actual] = await this.#catchUp(
      () => this.pair.both(probe),
      ([valkey, kvraft]) =>
        Object.keys(valkey).every((name) =>
          this.#isExpected(kind, this.#subjectOf(step, name), valkey[name], kvraft[name]),
        ),
    );
    this.record(kind, step, [expected, actual]);
    return actual;
  }

  async #catchUp<T extends object>(probe: () => Promise<T>, isExpected: (result: T) => boolean): Promise<T> {
    let result!: T;
    const attempt = async (): Promise<boolean> => isExpected((result = await probe()));
    if (!(await poll(attempt, { ...POLLING, timeoutMs: this.#catchUpMs })))
      this.#catchUpMs = CATCH_UP_MS.afterFailure;
    return result;
  }

  /** Compares the roles, which servers serve reads, and where a write to each one ends up. */
  async observe(step: string): Promise<void> {
    await this.converge('role', step, async (deployment) => {
      await deployment.rename();
      return deployment.roles();
    });
    const reads = await this.converge('read', step, (deployment) =>
      deployment.probe(deployment.servers, async (server) =>
        successOf(await deployment.ask(server, 'EXISTS key')),
      ),
    );
    const readers = Object.keys(reads).filter((name) => reads[name] === 'ok');
    for (const name of Object.keys(reads)) await this.#compareWrite(step, name, readers);
  }

  async #compareWrite(step: string, name: string, readers: readonly string[]): Promise<void> {
    const { valkey, kvraft } = this.pair;
    const subject = this.#subjectOf(step, name);
    const write = async (deployment: Deployment, observers: readonly string[]) => {
      const key = `key:${++this.#writes}`;
      const command = WRITES[this.#writes % WRITES.length]!.replace('<key>', key);
      const success = successOf(await deployment.ask(deployment.get(name), command));
      if (deployment === valkey) await this.settle();
      const holders = await this.#holders(deployment, observers, `EXISTS ${key}`, ':1');
      return { key, success, holders, outcome: [success, ...holders].join(' ').replace(' ', ' at ') };
    };
    const expected = (await write(valkey, this.existing('ABC'))).outcome;
    // A server can refuse for a moment longer than its role shows. But it never gets a second chance after it has accepted a write.
    const actual = await this.#catchUp(
      () => write(kvraft, readers),
      ({ success, outcome }) => success === 'ok' || this.#isExpected('write', subject, expected, outcome),
    );
    this.pair.record('write', subject, [expected, actual.outcome]);
    if (actual.success === 'ok' && actual.holders.includes(readers[0]!)) this.#ledger.push(actual.key);
  }

  /** The servers among these that give this reply. */
  async #holders(
    deployment: Deployment,
    names: readonly string[],
    command: Command,
    reply: string | RegExp,
  ): Promise<string[]> {
    const servers = names.map((name) => deployment.get(name));
    const replies = await deployment.probe(servers, (server) => deployment.ask(server, command));
    return names.filter((name) =>
      typeof reply === 'string' ? replies[name] === reply : reply.test(replies[name] ?? ''),
    );
  }

  /** Sends a command to one server, and compares at which servers a probe then gets this reply. */
  async compareReach(
    step: string,
    name: string,
    commands: readonly Command[],
    probe: Command,
    reply: string | RegExp,
  ): Promise<void> {
    const successes = await this.pair.both(async (deployment) =>
      successOf(await deployment.ask(deployment.get(name), ...commands)),
    );
    await this.converge('reach', step, async (deployment) => {
      const holders = await this.#holders(deployment, this.existing('ABC'), probe, reply);
      const success = successes[Number(deployment === this.pair.kvraft)]!;
      return { [name]: [success, ...holders].join(' ').replace(' ', ' at ') };
    });
  }

  /** Compares how many replicas and Sentinels each Sentinel knows, and whether it could fail over. */
  async observeSentinels(step: string): Promise<void> {
    await this.converge('Sentinel', step, (deployment) =>
      deployment.probe(deployment.sentinels, async (sentinel) => {
        const state = wordsIn(await deployment.ask(sentinel, `SENTINEL MASTER ${MASTER_NAME}`));
        const values = ['flags', 'num-slaves', 'num-other-sentinels'].map(
          (name) => state[state.indexOf(name) + 1],
        );
        return [
          outcomeOf(await deployment.ask(sentinel, `SENTINEL CKQUORUM ${MASTER_NAME}`)),
          ...values,
        ].join(' ');
      }),
    );
  }

  /** Valkey is allowed to lose writes, so it does not set the standard here. */
  async checkLedger(step: string, names: Names): Promise<void> {
    const { kvraft } = this.pair;
    for (const name of this.existing(names)) {
      const reply = await kvraft.ask(kvraft.get(name), ['EXISTS', 'key', ...this.#ledger]);
      this.pair.record('data', this.#subjectOf(step, name), [`:${this.#ledger.length}`, reply]);
    }
  }

  /** Ends an action. A is the master again, all other servers follow it, and kvraft has lost no write. */
  async checkRestored(): Promise<void> {
    await this.observe('restored');
    await this.observeSentinels('restored');
    await this.checkLedger('restored', 'ABC');
    const { replicas, sentinels } = this.plan;
    await this.untilVoters(replicas === 1 && sentinels === 0 ? 1 : 1 + replicas);
  }

  /** Waits until kvraft tolerates the failures that its manual promises. */
  async untilVoters(voters: number): Promise<void> {
    const { side } = this.pair.kvraft.get('A');
    const member = { service: side.service, flags: [], process: side.server };
    await untilMembers(member, voters, 1 + this.plan.replicas - voters);
    // The status also shows a joint configuration. The first write commits it, and the second commits its end.
    await side.ask('DEL key', 'DEL key');
  }
}
