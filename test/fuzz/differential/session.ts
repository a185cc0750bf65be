/** The two servers during one sequence: sends a request to both, compares the results, and records what differs. */
import { child, children, int, itemsOf, show, text, type Fields, type JsonStyle } from './codec.ts';
import { compare, type Mismatch } from './compare.ts';
import { explain, mayWrite, type Difference } from './differences.ts';
import { errorOf, type Call } from './endpoint.ts';
import { both, ETCD, KVRAFT, type Pair, type Servers, type Side } from './servers.ts';
import { IMPOSTOR, PASSWORD, ROOT, type Step } from './steps.ts';
import { Translation } from './translation.ts';

/** A step whose references are resolved to etcd's values. */
export interface Request {
  readonly method: string;
  readonly request: Fields;
  readonly user?: string | undefined;
  readonly json?: JsonStyle | undefined;
  readonly usesGaps?: boolean | undefined;
}

/** A difference that is not listed. */
export interface Finding {
  /** Identifies the kind of difference, so that shrinking does not drift to another. */
  readonly kind: string;
  readonly description: string;
}

/** Thrown when the servers' states may differ, which makes further comparisons meaningless. */
export class Diverged extends Error {}

/** What the tester has seen, across sequences. */
export class Statistics {
  /** Drawn requests that both servers received. Logins, polling and cleaning up are not counted. */
  requests = 0;
  /** How often the servers were started. */
  starts = 0;
  readonly differences = new Map<Difference, number>();
  /** The methods of those requests, as `Put gRPC` or `Put JSON`. */
  readonly methods = new Set<string>();

  count({ method, json, steps }: Step): void {
    this.requests += steps?.length ?? 1;
    this.methods.add(`${method} ${json === undefined ? 'gRPC' : 'JSON'}`);
  }
}

export const RESPONSE_MS_MAX = 30_000;
export const ALL_KEYS: Fields = { key: '\0', range_end: '\0' };

/** The methods that change nothing that the tester can see later. */
const READS =
  /^(Range|Authenticate|Lease(Keep|Time|Leases)|Watch|Leader|Observe|Hash|Health|Snap|Defrag|Downgrade)|(Get|List|Status)$/;

export class Session {
  readonly servers: Servers;
  readonly statistics: Statistics;
  readonly translation = new Translation();
  readonly findings: Finding[] = [];
  /** How long to wait for an event that one server has sent and the other has not. */
  readonly patienceMs: number;
  /** etcd's compaction revision. */
  compacted = 0n;
  /** etcd's member id. */
  ownId = 0n;
  isAuthEnabled = false;
  readonly #passwords = new Map<string, string>();
  readonly #tokens = new Map<string, Pair<string>>();

  constructor(servers: Servers, statistics: Statistics, patienceMs: number) {
    this.servers = servers;
    this.statistics = statistics;
    this.patienceMs = patienceMs;
  }

  /** etcd's current revision. */
  get now(): bigint {
    return this.translation.revisions.now;
  }

  /** Starts a call on one server. Without a request, it is an open gRPC stream. */
  open(side: Side, { method, user = ROOT, json }: Omit<Request, 'request'>, request: Fields | null): Call {
    const token = user === IMPOSTOR ? 'forged.1' : this.#tokens.get(user)?.[side];
    return this.servers.endpoints[side].start(method, request, { token, json });
  }

  /** Like `open`, but translates the request for kvraft. */
  start(side: Side, call: Request): Call {
    const { method, request, usesGaps = false } = call;
    return this.open(
      side,
      call,
      side === ETCD ? request : this.translation.request(method, request, usesGaps),
    );
  }

  /** Sends a request to one server, without comparing the result. */
  ask(side: Side, request: Request): Promise<Fields> {
    return this.start(side, request).result(RESPONSE_MS_MAX);
  }

  askBoth(request: Request): Promise<Pair<Fields>> {
    return Promise.all(both((side) => this.ask(side, request)));
  }

  /** Sends a request to both servers, compares the results, and returns etcd's. */
  async exchange(request: Request): Promise<Fields> {
    const results = await this.askBoth(request);
    this.check(request, results);
    return results[ETCD];
  }

  /** Logs the user in if necessary. A user who cannot log in sends no token. */
  async logIn(name = ROOT): Promise<void> {
    const password = this.#passwords.get(name);
    if (!this.isAuthEnabled || this.#tokens.has(name)) return;
    if (password !== undefined)
      await this.exchange({ method: 'Authenticate', request: { name, password }, user: '' });
    if (name === ROOT && !this.#tokens.has(name)) throw new Diverged();
  }

  /** Compares two results. Throws `Diverged` if a write may have had different effects. */
  check(request: Request, results: Pair<Fields>, label = request.method): void {
    const { method } = request;
    const [etcd] = results;
    const isDone = both((side) => errorOf(results[side]) === undefined);
    if (isDone[ETCD] && isDone[KVRAFT]) this.#learn(request, results);
    if (errorOf(etcd)?.endsWith('invalid auth token') === true) this.#tokens.delete(request.user ?? ROOT);
    const kvraft = this.translation.response(method, results[KVRAFT]);
    const mismatches = compare(etcd, kvraft, this.translation.revisions);
    for (const mismatch of mismatches) {
      const difference = explain({
        ...request,
        ...mismatch,
        results: [etcd, kvraft],
        compacted: this.compacted,
        hasChosenLeaseIds: this.translation.leases.size > 0,
      });
      if (difference === undefined) this.#report(label, mismatch);
      else this.tolerate(difference);
    }
    // Compacting the first revision discards nothing.
    if (method === 'Compact' && int(request.request, 'revision') <= 1n) return;
    if (READS.test(method) || (method === 'Txn' && !mayWrite(request.request))) return;
    if (
      isDone[ETCD] !== isDone[KVRAFT] ||
      mismatches.some(({ path }) => /succeeded$|^header.revision$/.test(path) && !method.startsWith('Member'))
    )
      throw new Diverged();
  }

  tolerate(difference: Difference): void {
    const { differences } = this.statistics;
    differences.set(difference, (differences.get(difference) ?? 0) + 1);
  }

  fail(kind: string, description = ''): void {
    this.findings.push({ kind, description });
  }

  /** Returns each server to an empty store without leases, users, alarms or other members. Returns false if that fails. */
  async cleanUp(): Promise<boolean> {
    const isClean = await Promise.all(both((side) => this.#cleanUp(side)));
    return isClean.every(Boolean);
  }

  /** Learns the servers' ids. Servers that were used before also get a new revision, at which they compact their history. */
  async begin(isFresh: boolean): Promise<void> {
    const { members } = this.translation;
    const [etcd, kvraft] = await this.askBoth({ method: 'Range', request: { key: 'a' } });
    for (const name of ['cluster_id', 'member_id'])
      members.add(int(child(etcd, 'header'), name), int(child(kvraft, 'header'), name));
    for (const [i, url] of this.servers.urls[ETCD].entries())
      members.add(url, this.servers.urls[KVRAFT][i] ?? '');
    this.ownId = int(child(etcd, 'header'), 'member_id');
    if (isFresh) return;
    // The servers may hold different keys from the previous sequence, so that deletion must not remain in the history.
    await this.askBoth({ method: 'DeleteRange', request: ALL_KEYS });
    await this.exchange({ method: 'Put', request: { key: '\0' } });
    await this.exchange({ method: 'DeleteRange', request: ALL_KEYS });
    await this.exchange({ method: 'Compact', request: { revision: this.now } });
  }

  async #cleanUp(side: Side): Promise<boolean> {
    let token: string | undefined;
    let isClean = true;
    const ask = async (method: string, request: Fields = {}): Promise<Fields> => {
      const result = await this.servers.endpoints[side]
        .start(method, request, { token })
        .result(RESPONSE_MS_MAX);
      isClean &&= errorOf(result) === undefined;
      return result;
    };
    const status = await this.servers.endpoints[side].start('AuthStatus', {}).result(RESPONSE_MS_MAX);
    if (errorOf(status) !== undefined) {
      token = text(
        await ask('Authenticate', { name: ROOT, password: this.#passwords.get(ROOT) ?? PASSWORD }),
        'token',
      );
      await ask('AuthDisable');
      token = undefined;
    }
    for (const alarm of children(await ask('Alarm'), 'alarms'))
      await ask('Alarm', { ...alarm, action: 'DEACTIVATE' });
    for (const name of itemsOf((await ask('UserList'))['users'])) await ask('UserDelete', { name });
    for (const role of itemsOf((await ask('RoleList'))['roles'])) await ask('RoleDelete', { role });
    for (const lease of children(await ask('LeaseLeases'), 'leases')) await ask('LeaseRevoke', lease);
    const list = await ask('MemberList');
    for (const { ID } of children(list, 'members'))
      if (ID !== child(list, 'header')['member_id']) await ask('MemberRemove', { ID });
    return isClean;
  }

  /** Notes the effects of a request that succeeded on both servers. */
  #learn({ method, request }: Request, results: Pair<Fields>): void {
    const name = text(request, 'name');
    const { leases, members, keys } = this.translation;
    const values = (read: (result: Fields) => Fields, field: string): Pair<string> =>
      both((side) => text(read(results[side]), field));
    const own = (result: Fields): Fields => result;
    switch (method) {
      case 'Compact':
        this.compacted = int(request, 'revision');
        break;
      case 'LeaseGrant':
        if (int(request, 'ID') === 0n) leases.add(...values(own, 'ID'));
        break;
      case 'Lock':
      case 'Campaign':
        if (int(request, 'lease') === 0n) {
          const pair = values((result) => (method === 'Lock' ? result : child(result, 'leader')), 'key');
          keys.add(...pair);
          leases.add(...both((side) => leaseOfKey(pair[side])));
        }
        break;
      case 'MemberAdd':
        members.add(...values((result) => child(result, 'member'), 'ID'));
        break;
      case 'AuthEnable':
      case 'AuthDisable':
        this.isAuthEnabled = method === 'AuthEnable';
        if (!this.isAuthEnabled) this.#tokens.clear();
        break;
      case 'Authenticate':
        this.#tokens.set(name, values(own, 'token'));
        break;
      case 'UserAdd':
      case 'UserChangePassword':
        this.#setPassword(
          name,
          child(request, 'options')['no_password'] === true ? '' : text(request, 'password'),
        );
        break;
      case 'UserDelete':
        this.#passwords.delete(name);
        break;
      default:
    }
  }

  #setPassword(name: string, password: string): void {
    if (password === '') this.#passwords.delete(name);
    else this.#passwords.set(name, password);
    // Other users keep their old token for one more request, to see it rejected.
    if (name === ROOT) this.#tokens.delete(name);
  }

  #report(label: string, { path, etcd, kvraft }: Mismatch): void {
    const outcome = (result: unknown): string => errorOf(result as Fields) ?? 'ok';
    const field = path.replace(/\[\d+\]/g, '').replace(/(responses\.response_txn\.)+/, '');
    const kind = path === '' ? `${outcome(etcd)} in etcd, ${outcome(kvraft)} in kvraft` : `${field} differs`;
    this.fail(`${label}: ${kind}`, `${path}\n  etcd:   ${show(etcd)}\n  kvraft: ${show(kvraft)}`);
  }
}

/** The key of a lock or election ends with its lease id in hexadecimal. */
export const leaseOfKey = (key: string): bigint => BigInt(`0x0${key.slice(key.lastIndexOf('/') + 1)}`);
