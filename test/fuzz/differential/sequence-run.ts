/** Runs one sequence on both servers. This is where the steps that are more than one request and one response are arranged. */
import { sleep } from '../server/fuzzed-server.ts';
import {
  child,
  children,
  int,
  isFields,
  itemsOf,
  revisionIn,
  text,
  type Fields,
  type Value,
} from './codec.ts';
import { nested, putsAfterDeletion, type Difference } from './differences.ts';
import { errorOf } from './endpoint.ts';
import { both, ETCD, KVRAFT, type Side } from './servers.ts';
import { ALL_KEYS, Diverged, leaseOfKey, RESPONSE_MS_MAX, type Request, type Session } from './session.ts';
import { Ref, type Sequence, type Step } from './steps.ts';
import { candidateKeyOf, keysUnder, Waiters } from './waiters.ts';
import { Watches } from './watches.ts';

/** A shorter lease could expire in the middle of a sequence. */
const SAFE_TTL_S = 600n;
const EXPIRING_LEASE = 0x7000_00ffn;
const POLL_MS = 100;
/** The first version that the tester was checked against with all callers. Earlier ones lack many permission checks. */
const PATCH_WITH_ALL_CHECKS = 30;

/** The methods after which kvraft checks the permissions of open calls again. */
const CHANGES_ACCESS =
  /^(AuthEnable|AuthDisable|UserDelete|UserChangePassword|UserRevoke|RoleDelete|RoleGrant|RoleRevoke)/;

const PUTS_KEYS = /^(Put|Txn|Lock|Campaign|Proclaim)$/;

export class SequenceRun {
  /** False if the servers cannot be used for another sequence. */
  isReusable = true;
  readonly #session: Session;
  readonly #watches: Watches;
  readonly #waiters: Waiters;
  /** The revisions in which a key may have been deleted and put again. */
  readonly #recreating = new Set<bigint>();
  /** What references resolve to. Leases and leaders are sorted newest first. */
  readonly #known: Record<'lease' | 'leader' | 'member' | 'url', Value[]> = {
    lease: [],
    leader: [],
    member: [],
    url: [],
  };

  constructor(session: Session) {
    this.#session = session;
    this.#watches = new Watches(session);
    this.#waiters = new Waiters(session, (request, result) => this.#won(request, result));
  }

  /** The differences end up in the session's findings. */
  async run({ isFresh, steps }: Sequence): Promise<void> {
    const session = this.#session;
    try {
      await session.begin(isFresh);
      this.#known.member.push(session.ownId);
      for (const step of steps) {
        await session.logIn();
        if (await this.#step(step)) session.statistics.count(step);
        if (!this.isReusable) return;
        await this.#waiters.afterStep();
      }
      await session.logIn();
      await this.#waiters.drain();
      await this.#watches.settle();
      await session.exchange({ method: 'Range', request: ALL_KEYS });
    } catch (error) {
      if (!(error instanceof Diverged)) throw error;
    } finally {
      this.#waiters.close();
      this.#watches.close();
    }
    this.isReusable &&= await session.cleanUp();
    if (this.isReusable) session.servers.releaseMemberUrls();
  }

  /** Returns false if the step was skipped. */
  async #step(step: Step): Promise<boolean> {
    const session = this.#session;
    const { method } = step;
    // The observer of etcd reports whichever key a transaction writes first, which need not be the leader.
    if (['Txn', 'Concurrently', 'Expire'].includes(method)) this.#waiters.stopObserving();
    if (method === 'Concurrently' || method === 'Compact' || CHANGES_ACCESS.test(method))
      await this.#waiters.drain();
    if (method === 'Compact' || CHANGES_ACCESS.test(method)) await this.#watches.settle();
    if (CHANGES_ACCESS.test(method)) this.#watches.close();
    if (method.startsWith('Member') && this.#known.url.length === 0)
      this.#known.url = await session.servers.newMemberUrls();
    const request = this.#resolved(step);
    if (session.servers.etcdPatch < PATCH_WITH_ALL_CHECKS && needsRecentEtcd(request)) return false;
    await session.logIn(request.user);
    const difference = await this.#reasonToSkip(request);
    if (difference !== null) {
      session.tolerate(difference);
      return false;
    }
    switch (method) {
      case 'Lock':
      case 'Campaign':
        // A denied call would leave behind the lease that the server has granted for it.
        return this.#waiters.enter('lease' in request.request ? request : { ...request, user: undefined });
      case 'RoleGrantPermission':
        if (await this.#wouldDuplicate(request.request)) return false;
        await session.exchange(request);
        break;
      case 'Watch':
        await this.#watches.send(request);
        break;
      case 'Observe':
        this.#waiters.observe({ ...request, user: undefined });
        break;
      case 'Concurrently':
        await this.#concurrently((step.steps ?? []).map((each) => this.#resolved(each)));
        break;
      case 'Reads':
        await Promise.all((step.steps ?? []).map((each) => session.exchange(this.#resolved(each))));
        break;
      case 'RangeStream':
        await this.#rangeStream(request);
        break;
      case 'Alarm':
        await this.#alarm(request, step.steps ?? []);
        break;
      case 'Expire':
        await this.#expire();
        break;
      case 'HealthWatch': {
        const calls = both((side) => session.start(side, request));
        await Promise.all(calls.map((call) => call.until(() => call.results.length > 0, RESPONSE_MS_MAX)));
        session.check(
          request,
          both((side) => calls[side].results[0] ?? {}),
        );
        for (const call of calls) call.cancel();
        break;
      }
      case 'Snapshot': {
        const results = await session.askBoth(request);
        session.check(
          request,
          both((side) => ({ ...results[side], blob: undefined })),
        );
        break;
      }
      default:
        await this.#followUp(request, await session.exchange(request));
    }
    return true;
  }

  /** etcd 3.5 lacks this method, so the merged chunks are compared with its response to `Range`. */
  async #rangeStream(request: Request): Promise<void> {
    const session = this.#session;
    const range = { ...request, method: 'Range' };
    const call = session.start(KVRAFT, request);
    const [etcd, last] = await Promise.all([session.ask(ETCD, range), call.result(RESPONSE_MS_MAX)]);
    const kvs = call.results.flatMap((chunk) => children(child(chunk, 'range_response'), 'kvs'));
    const merged = { ...child(last, 'range_response'), ...(kvs.length > 0 && { kvs }) };
    session.check(range, [etcd, errorOf(last) === undefined ? merged : last], request.method);
  }

  /** One alarm at a time, and only root makes requests during it: etcd 3.5 then ignores permissions and earlier alarms. */
  async #alarm(request: Request, during: readonly Step[]): Promise<void> {
    const session = this.#session;
    const isActivation = request.request['action'] === 'ACTIVATE';
    if (isActivation) await this.#waiters.drain();
    if (!('alarms' in (await session.exchange(request))) || !isActivation) return;
    for (const alarm of ['NONE', 'NOSPACE', 'CORRUPT'])
      await session.exchange({ method: 'Alarm', request: { alarm } });
    for (const step of during) if (await this.#step(step)) session.statistics.count(step);
    await session.exchange({ method: 'Alarm', request: { ...request.request, action: 'DEACTIVATE' } });
  }

  async #followUp({ method, request }: Request, result: Fields): Promise<void> {
    const session = this.#session;
    if (errorOf(result) !== undefined) return;
    if (method === 'Txn') {
      if (putsAfterDeletion(request).length > 0) this.#recreating.add(revisionIn(result));
    } else if (method === 'LeaseGrant') {
      const ID = int(result, 'ID');
      if (int(result, 'TTL') < SAFE_TTL_S) await this.#revoke(ID);
      else if (int(request, 'ID') === 0n) this.#known.lease.unshift(ID);
    } else if (method === 'MemberRemove' || method === 'MemberUpdate') {
      // etcd derives a member's id from its URL and the current second, and refuses an id that was used before.
      this.#known.url = [];
      // After an update, etcd takes a learner for a voter.
      if (method === 'MemberUpdate')
        await session.exchange({ method: 'MemberRemove', request: { ID: request['ID'] } });
    } else if (method === 'MemberAdd') {
      this.#known.member.splice(1, 0, int(child(result, 'member'), 'ID'));
      this.isReusable = request['isLearner'] === true;
      await session.exchange({ method: 'MemberList', request: {} });
    }
  }

  /** The listed difference that prevents a comparison of this request, if there is one. */
  async #reasonToSkip(request: Request): Promise<Difference | null> {
    if (this.#wouldCrashEtcd(request)) return 'A key that a transaction deletes and puts again';
    // etcd keeps the range of exactly one key apart from that key, in every later call on the role.
    const perm = child(request.request, 'perm');
    if (perm['range_end'] === `${text(perm, 'key')}\0` && perm['key'] !== '') return 'Permissions';
    if (request.user === undefined) return null;
    if (await this.#namesForeignLease(request)) return 'Attaching a key to a lease';
    return (await this.#isDeniedAfterEntering(request)) ? 'Locks and elections' : null;
  }

  #wouldCrashEtcd({ method, request }: Request): boolean {
    if (method === 'Compact') return this.#recreating.has(int(request, 'revision'));
    return putsAfterDeletion(request).some((put) => 'ignore_value' in put || 'ignore_lease' in put);
  }

  /** Whether etcd denies these operations to the user. It checks a branch that it does not take, so nothing changes. */
  async #isDenied(user: string | undefined, failure: readonly Fields[]): Promise<boolean> {
    const result = await this.#session.ask(ETCD, { method: 'Txn', request: { failure }, user });
    return errorOf(result)?.endsWith('permission denied') === true;
  }

  /** Whether etcd would write the key of a `Campaign`, and then deny reading the other candidates. */
  async #isDeniedAfterEntering(request: Request): Promise<boolean> {
    const { method, request: fields, user } = request;
    if (method !== 'Campaign' || !('lease' in fields)) return false;
    const own = { key: candidateKeyOf(request) };
    if (await this.#isDenied(user, [{ request_put: own }, { request_range: own }])) return false;
    return this.#isDenied(user, [{ request_range: keysUnder(text(fields, 'name')) }]);
  }

  /** Whether the request puts a key with a lease that has another key, which the user is not allowed to write. */
  async #namesForeignLease({ method, request, user }: Request): Promise<boolean> {
    if (!PUTS_KEYS.test(method)) return false;
    const session = this.#session;
    const puts = [request, child(request, 'leader'), ...nested(request, 'request_put')];
    for (const ID of new Set(puts.map((put) => int(put, 'lease')))) {
      if (ID === 0n) continue;
      const lease = await session.ask(ETCD, { method: 'LeaseTimeToLive', request: { ID, keys: true } });
      const ops = itemsOf(lease['keys']).map((key) => ({ request_put: { key } }));
      if (ops.length > 0 && (await this.#isDenied(user, ops))) return true;
    }
    return false;
  }

  /** etcd replaces a permission on the same range only if it is the first with its key, and otherwise keeps both. */
  async #wouldDuplicate(request: Fields): Promise<boolean> {
    const { key, range_end: end = '' } = child(request, 'perm');
    const role = await this.#session.ask(ETCD, { method: 'RoleGet', request: { role: request['name'] } });
    const sameKey = children(role, 'perm').filter((perm) => perm['key'] === key);
    return sameKey.slice(1).some((perm) => text(perm, 'range_end') === end);
  }

  async #won({ request }: Request, result: Fields): Promise<void> {
    // A `Campaign` that changes its value does not report that revision.
    await this.#session.exchange({ method: 'Range', request: { key: 'a' } });
    if (errorOf(result) !== undefined) return;
    const leader = result['leader'] as Fields | undefined;
    // Without a lease, the server has granted one for a minute.
    if (int(request, 'lease') === 0n) await this.#revoke(leaseOfKey(text(leader ?? result, 'key')));
    else if (leader !== undefined) this.#known.leader.unshift(leader);
  }

  /** The results are not compared, because the lease may have expired already. */
  async #revoke(ID: bigint): Promise<void> {
    await this.#session.askBoth({ method: 'LeaseRevoke', request: { ID } });
    await this.#session.exchange({ method: 'Range', request: { key: 'a' } });
  }

  /** kvraft gets the requests at once. Its revisions claim an order, in which etcd then gets them one by one. */
  async #concurrently(requests: readonly Request[]): Promise<void> {
    const session = this.#session;
    const results = await Promise.all(requests.map((request) => session.ask(KVRAFT, request)));
    const ordered = requests
      .map((request, i) => ({ request, result: results[i] as Fields }))
      .toSorted((a, b) => Number(positionOf(a.request, a.result) - positionOf(b.request, b.result)));
    for (const { request, result } of ordered)
      session.check(request, [await session.ask(ETCD, request), result], `Concurrently ${request.method}`);
  }

  /** Attaches keys to the shortest lease, and waits until both servers have deleted them. */
  async #expire(): Promise<void> {
    const session = this.#session;
    const ID = EXPIRING_LEASE;
    const puts = ['a', 'b', 'c'].map((key) => ({ request_put: { key, lease: ID } }));
    await session.exchange({ method: 'LeaseGrant', request: { ID, TTL: 1n } });
    const attach = { method: 'Txn', request: { success: puts } };
    const results = await session.askBoth(attach);
    // On a busy machine, the lease may have expired already.
    if (results.some((result) => errorOf(result) !== undefined)) throw new Diverged();
    session.check(attach, results);
    const untilGone = async (side: Side): Promise<void> => {
      for (let waitedMs = 0; waitedMs < RESPONSE_MS_MAX; waitedMs += POLL_MS) {
        if (!('kvs' in (await session.ask(side, { method: 'Range', request: { key: 'c' } })))) return;
        await sleep(POLL_MS);
      }
    };
    await Promise.all(both(untilGone));
    await session.exchange({ method: 'Range', request: ALL_KEYS });
    for (const method of ['LeaseTimeToLive', 'LeaseKeepAlive', 'LeaseRevoke'])
      await session.exchange({ method, request: { ID } });
  }

  #resolved(step: Step): Request {
    const user = this.#session.isAuthEnabled ? step.user : undefined;
    return { ...step, user, request: this.#resolve(step.request) as Fields };
  }

  #resolve(value: unknown): Value | undefined {
    if (value instanceof Ref) return this.#lookUp(value);
    if (Array.isArray(value)) return value.map((item) => this.#resolve(item) as Value);
    if (!isFields(value)) return value as Value;
    const fields: Record<string, Value> = {};
    for (const name in value) {
      const resolved = this.#resolve(value[name]);
      if (resolved !== undefined) fields[name] = resolved;
    }
    return fields;
  }

  #lookUp({ kind, n }: Ref): Value | undefined {
    const { now, compacted } = this.#session;
    if (kind === 'now' || kind === 'compacted') return (kind === 'now' ? now : compacted) + BigInt(n);
    return this.#known[kind][n];
  }
}

/** A request that changed nothing ran after the write that has its revision. */
function positionOf({ method }: Request, result: Fields): bigint {
  const hasWritten = method === 'Put' || 'deleted' in result || result['succeeded'] === true;
  return 2n * revisionIn(result) + (hasWritten ? 0n : 1n);
}

/** Older versions of etcd do not check permissions everywhere, and accept a negative start revision. */
const needsRecentEtcd = ({ method, request, user }: Request): boolean =>
  (user !== undefined && !/^(Range|Put|DeleteRange|Watch|Auth|User|Role)/.test(method)) ||
  int(child(request, 'create_request'), 'start_revision') < 0n;
