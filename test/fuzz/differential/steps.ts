/**
 * Draws sequences of requests. A sequence depends only on its seed: values that depend on the servers' state are references, which are
 * resolved when the step runs. Any subsequence is therefore valid too, which makes shrinking simple.
 */
import type { Prng } from '#dist/base/prng.js';
import { pick, pickWeighted, repeat } from '../choices.ts';
import { show, type JsonStyle } from './codec.ts';
import { methods } from './endpoint.ts';

/**
 * - `now`, `compacted`: the current or the compaction revision, plus `n`.
 * - `lease`, `leader`: the nth most recent lease with an id of the server's choice, or key of an election winner.
 * - `member`: the nth member, where 0 is the running server. `url`: the nth address for a new member.
 */
export class Ref {
  readonly kind: 'now' | 'compacted' | 'lease' | 'leader' | 'member' | 'url';
  readonly n: number;

  constructor(kind: Ref['kind'], n: number) {
    this.kind = kind;
    this.n = n;
  }

  toString(): string {
    return `${this.kind}(${this.n})`;
  }
}

export type Drawn = Readonly<Record<string, unknown>>;

export interface Step {
  /** A method of the API; `Concurrently` or `Reads`, which send `steps` at once; or `Expire`, which waits for the end of a lease. */
  readonly method: string;
  readonly request: Drawn;
  /** The caller while authentication is enabled: root by default, and anonymous if empty. */
  readonly user?: string | undefined;
  readonly json?: JsonStyle | undefined;
  /** See `Translation.request`. */
  readonly usesGaps?: boolean | undefined;
  /** For an `Alarm` that is activated: the steps until it is disarmed. */
  readonly steps?: readonly Step[] | undefined;
}

export interface Sequence {
  /** Whether the sequence needs new servers. Otherwise it starts on an empty store whose history is compacted. */
  readonly isFresh: boolean;
  readonly steps: readonly Step[];
}

export function showStep({ method, request, user, json, usesGaps, steps }: Step): string {
  if (steps !== undefined)
    return `${method} ${method === 'Alarm' ? `${show(request)}: ` : ''}${steps.map(showStep).join(' | ')}`;
  const style = Object.entries(json ?? {}).flatMap(([name, isOn]) => (isOn === true ? [name] : []));
  const notes = [user !== undefined && `as ${show(user)}`, json && 'JSON', ...style, usesGaps && 'usesGaps'];
  return [`${method} ${show(request)}`, ...notes.filter(Boolean)].join(', ');
}

const INT64_MAX = 2n ** 63n - 1n;
const BOUNDARIES = [0n, -1n, 1n, 2n ** 31n, 2n ** 53n - 1n, 2n ** 53n + 1n, INT64_MAX, -INT64_MAX - 1n];
const KEYS = ['a', 'a', 'a/1', 'a/2', 'b', 'b', 'c'];
const ODD_KEYS = ['', '\0', 'a\0', '\xff', '\xff\xff', 'k'.repeat(1_024)];
const LEASES = [0x7000_0001n, 0x7000_0002n, 2n ** 53n + 1n];
const ODD_LEASES = [-1n, 2n ** 53n, INT64_MAX, -INT64_MAX - 1n];
/** Locks and elections share these names. */
const NAMES = ['a', 'lock', 'lock'];
const USERS = ['alice', 'alice', 'bob'];
const ROLES = ['reader', 'writer'];
/** Just below etcd's limit of 128 operations, of which the enclosing transactions use a part. */
export const MANY_OPS = 127;
export const ROOT = 'root';
export const PASSWORD = 'secret';
/** A caller whose token was never valid. */
export const IMPOSTOR = 'impostor';

type Weights = Readonly<Record<string, number>>;

const KV: Weights = {
  Put: 50,
  Range: 25,
  RangeStream: 8,
  DeleteRange: 16,
  Txn: 60,
  Compact: 4,
  Concurrently: 3,
  Reads: 25,
};
const LEASE: Weights = {
  LeaseGrant: 12,
  LeaseRevoke: 6,
  LeaseKeepAlive: 4,
  LeaseTimeToLive: 8,
  LeaseLeases: 3,
};
const COORDINATION: Weights = {
  Lock: 20,
  Unlock: 15,
  Campaign: 25,
  Proclaim: 15,
  Leader: 15,
  Resign: 15,
  Observe: 5,
};
const AUTH: Weights = {
  ...{ AuthEnable: 8, AuthDisable: 1, AuthStatus: 2, Authenticate: 3, UserAdd: 3, UserGet: 5, UserList: 2 },
  ...{ UserDelete: 1, UserChangePassword: 2, UserGrantRole: 6, UserRevokeRole: 2, RoleAdd: 4, RoleGet: 8 },
  ...{ RoleList: 2, RoleDelete: 2, RoleGrantPermission: 14, RoleRevokePermission: 5 },
};
const OPERATIONS: Weights = {
  ...{ MemberAdd: 5, MemberRemove: 4, MemberUpdate: 3, MemberList: 5, MemberPromote: 2, MoveLeader: 2 },
  ...{
    HealthCheck: 1,
    HealthWatch: 1,
    Alarm: 3,
    Status: 3,
    Defragment: 1,
    Hash: 1,
    HashKV: 5,
    Snapshot: 1,
    Downgrade: 1,
  },
};

const DURING_ALARM = [
  'Put',
  'Range',
  'DeleteRange',
  'Txn',
  'Txn',
  'Compact',
  'Status',
  ...Object.keys(LEASE),
];

const EVERY_METHOD: Weights = Object.fromEntries([...methods.keys()].map((name) => [name, 1]));

/** Each sequence concentrates on a few services, so that its requests interact. Consecutive seeds take turns. */
const PROFILES: readonly Weights[] = (
  [
    [7, { ...KV, ...LEASE }],
    [4, { ...KV, ...LEASE, Watch: 25 }],
    [1, { Put: 10, DeleteRange: 4, Compact: 1, Concurrently: 10, Watch: 10 }],
    [2, { ...KV, ...LEASE, ...COORDINATION, Watch: 3 }],
    [3, { ...KV, ...LEASE, ...AUTH, Watch: 8 }],
    [1, { Put: 8, Compact: 2, ...OPERATIONS }],
    [2, EVERY_METHOD],
  ] as const
).flatMap(([share, weights]) => repeat(share, () => weights));

/** CI runs the seeds below this number. */
export const CI_SEEDS = 120;
const STEPS = 100;
/** Starting servers and waiting for a lease take seconds, so only one seed in this many does either. */
const SLOW_EVERY = 500;

export function drawSequence(prng: Prng, seed: number): Sequence {
  const draw = new Draw(prng);
  const weights = PROFILES[seed % PROFILES.length] as Weights;
  const choices = Object.entries(weights).map(([method, weight]) => [weight, method] as const);
  const isFresh = seed % SLOW_EVERY === 1;
  const steps: Step[] = isFresh ? draw.firstRevisions() : [];
  for (const ID of LEASES)
    if (prng.chance(0.7)) steps.push({ method: 'LeaseGrant', request: { ID, TTL: 600n } });
  const hasUsers = 'AuthEnable' in weights;
  if (hasUsers && prng.chance(0.8)) steps.push(...draw.users());
  while (steps.length < STEPS) steps.push(draw.step(pickWeighted(prng, choices), hasUsers));
  if (seed % SLOW_EVERY === 2) steps.splice(STEPS / 2, 0, draw.watchAll(), { method: 'Expire', request: {} });
  // etcd loses its quorum when it gains a voter that never starts, so this comes last.
  if (seed % SLOW_EVERY === 0)
    steps.push({ method: 'MemberAdd', request: { peerURLs: [new Ref('url', 0)] } });
  return { isFresh, steps };
}

class Draw {
  readonly #prng: Prng;

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  step(method: string, hasUsers = false): Step {
    if (method === 'Concurrently')
      return { method, request: {}, steps: this.#list(2, 6, () => this.#racer()) };
    // Most of the cost of a request is waking the processes, so reads come in batches.
    if (method === 'Reads') return { method, request: {}, steps: this.#list(4, 16, () => this.#read()) };
    const flip = (): boolean => this.#prng.chance(0.3);
    const style = (): JsonStyle => ({
      hasBareIntegers: flip(),
      hasNumericEnums: flip(),
      hasCamelCase: flip(),
    });
    // JSON costs etcd several times as much, so the frequent methods use it less.
    const jsonChance = method in KV || method in LEASE ? 0.1 : 0.4;
    const user = (): string => this.#mostly(USERS, ['', '', IMPOSTOR], 0.15);
    const request = this.#request(method);
    const isActivation = request['action'] === 'ACTIVATE';
    return {
      method,
      request,
      steps: isActivation ? this.#list(2, 8, () => this.step(this.#pick(DURING_ALARM))) : undefined,
      user: hasUsers ? this.#maybe(method in AUTH ? 0.15 : 0.6, user) : undefined,
      json: methods.get(method)?.paths.length === 0 ? undefined : this.#maybe(jsonChance, style),
      usesGaps: this.#flag(0.3),
    };
  }

  watchAll(): Step {
    return { method: 'Watch', request: { create_request: { key: '\0', range_end: '\0', prev_kv: true } } };
  }

  /** Reads, watches and compactions around revision 1, which only a new store has. */
  firstRevisions(): Step[] {
    const probes = (): Step[] => [
      { method: 'Range', request: { key: 'a', revision: 1n } },
      { method: 'HashKV', request: { revision: 1n } },
      { method: 'Watch', request: { create_request: { key: 'a', start_revision: 1n } } },
    ];
    const compact = (revision: bigint): Step[] => [{ method: 'Compact', request: { revision } }, ...probes()];
    const puts = repeat(2, (): Step => ({ method: 'Put', request: { key: 'a', value: this.#value() } }));
    return [...probes(), ...puts, ...probes(), ...[0n, 1n, 1n, 2n].flatMap(compact)];
  }

  /** Creates users with a few permissions, and enables authentication. */
  users(): Step[] {
    const step = (method: string, request: Drawn): Step => ({ method, request });
    return [
      ...[ROOT, 'alice', 'bob'].map((name) => step('UserAdd', { name, password: PASSWORD })),
      ...[ROOT, ...ROLES].map((name) => step('RoleAdd', { name })),
      ...repeat(5, () => step('RoleGrantPermission', { name: this.#pick(ROLES), perm: this.#permission() })),
      step('UserGrantRole', { user: ROOT, role: ROOT }),
      ...repeat(3, () => step('UserGrantRole', { user: this.#pick(USERS), role: this.#pick(ROLES) })),
      step('AuthEnable', {}),
    ];
  }

  #request(method: string): Drawn {
    const user = (): string => this.#mostly(USERS, [ROOT, '', 'nobody'], 0.2);
    const role = (): string => this.#mostly(ROLES, [ROOT, '', 'none'], 0.2);
    const password = (): string => this.#mostly([PASSWORD], ['other', 'other', ''], 0.3);
    const hashedPassword = this.#maybe(0.1, () => 'aGFzaA==');
    const member = (first: number): unknown =>
      this.#mostly<unknown>(
        [new Ref('member', first + this.#prng.below(2))],
        [0n, 2n ** 53n + 1n, 2n ** 64n - 1n],
        0.2,
      );
    const url = (): Ref => new Ref('url', this.#prng.below(2));
    const name = this.#pick(NAMES);
    switch (method) {
      case 'Range':
        return this.#range();
      case 'RangeStream':
        return Object.fromEntries(
          Object.entries(this.#range()).filter(([name]) => !/^(sort|min|max)_/.test(name)),
        );
      case 'Put':
        return this.#put();
      case 'DeleteRange':
        return this.#delete(0.3);
      case 'Txn':
        return this.#txn(2);
      case 'Compact':
        return { revision: this.#revision(), physical: this.#flag(0.1) };
      case 'Watch':
        return this.#watch();
      case 'LeaseGrant': {
        const TTL = this.#mostly([600n, 3_600n], [...BOUNDARIES, 9_000_000_000n, 9_000_000_001n], 0.25);
        return { TTL, ID: this.#maybe(0.7, () => this.#mostly(LEASES, ODD_LEASES, 0.3)) };
      }
      case 'LeaseRevoke':
      case 'LeaseKeepAlive':
        return { ID: this.#lease() };
      case 'LeaseTimeToLive':
        return { ID: this.#lease(), keys: this.#flag(0.6) };
      case 'Lock':
        return this.#candidate();
      case 'Campaign':
        return { ...this.#candidate(), value: this.#value() };
      case 'Unlock':
        return { key: this.#mostly([`${name}/${this.#pick(LEASES).toString(16)}`], ['', 'a'], 0.1) };
      case 'Proclaim':
        return { leader: this.#leader(), value: this.#value() };
      case 'Resign':
        return { leader: this.#leader() };
      case 'Leader':
      case 'Observe':
        return { name: this.#mostly([name], [''], 0.05) };
      case 'Authenticate':
        return { name: user(), password: password() };
      case 'UserAdd': {
        const options = this.#maybe(0.3, () => ({ no_password: this.#flag(0.5) }));
        return { name: this.#mostly([user()], ['a:b'], 0.02), password: password(), options, hashedPassword };
      }
      case 'UserChangePassword':
        return { name: user(), password: password(), hashedPassword };
      case 'UserGet':
      case 'UserDelete':
        return { name: user() };
      case 'UserGrantRole':
        return { user: user(), role: role() };
      case 'UserRevokeRole':
        return { name: user(), role: role() };
      case 'RoleAdd':
        return { name: role() };
      case 'RoleGet':
      case 'RoleDelete':
        return { role: role() };
      case 'RoleGrantPermission':
        return { name: role(), perm: this.#maybe(0.97, () => this.#permission()) };
      case 'RoleRevokePermission':
        return { role: role(), ...this.#keys(0.7) };
      case 'MemberAdd':
        return {
          peerURLs: this.#mostly<unknown>([[url()]], [[], [''], ['nonsense'], [url(), 'nonsense']], 0.2),
          isLearner: true,
        };
      case 'MemberUpdate':
        // etcd does not validate these URLs, and exits on an invalid one.
        return { ID: member(1), peerURLs: [url()] };
      case 'MemberRemove':
      case 'MemberPromote':
        return { ID: member(0) };
      case 'MemberList':
        return { linearizable: this.#flag(0.5) };
      case 'MoveLeader':
        return { targetID: member(0) };
      case 'Alarm': {
        const action = this.#mostly(['GET', 'DEACTIVATE'], ['ACTIVATE'], 0.6);
        return { action, memberID: member(0), alarm: this.#pick(['NONE', 'NOSPACE', 'CORRUPT']) };
      }
      case 'HealthCheck':
      case 'HealthWatch':
        return { service: this.#pick(['', 'unknown']) };
      case 'HashKV':
        return { revision: this.#maybe(0.7, () => this.#revision()) };
      case 'Downgrade': {
        // etcd cannot undo every effect of a downgrade that was enabled.
        const action = this.#pick(['VALIDATE', 'ENABLE', 'CANCEL']);
        return { action, version: action === 'ENABLE' ? 'nonsense' : this.#pick(['3.4', '3.0']) };
      }
      default:
        return {};
    }
  }

  /** A request that cannot fail, so that its response has a revision by which to order it. */
  #racer(): Step {
    const key = this.#pick(['a', 'b']);
    const put = { key, value: this.#value(), prev_kv: this.#flag(0.3) };
    const compare = [{ key, target: 'VERSION', result: 'EQUAL', version: 0n }];
    return this.#pick<Step>([
      { method: 'Put', request: put },
      { method: 'DeleteRange', request: { key, prev_kv: this.#flag(0.3) } },
      { method: 'Range', request: { key } },
      {
        method: 'Txn',
        request: { compare, success: [{ request_put: put }], failure: [{ request_range: { key } }] },
      },
    ]);
  }

  #read(): Step {
    const usesGaps = this.#flag(0.3);
    if (this.#prng.chance(0.6)) return { method: 'Range', request: this.#range(), usesGaps };
    const ops = (): Drawn[] => this.#list(0, 2, () => ({ request_range: this.#range() }));
    const compare = this.#list(1, 2, () => this.#compare());
    return { method: 'Txn', request: { compare, success: ops(), failure: ops() }, usesGaps };
  }

  #range(): Drawn {
    const bound = (): unknown => this.#maybe(0.08, () => this.#revision());
    return {
      ...this.#keys(0.7),
      limit: this.#maybe(0.3, () => this.#mostly([1n, 2n, 3n], BOUNDARIES, 0.2)),
      revision: this.#maybe(0.25, () => this.#revision()),
      sort_order: this.#maybe(0.35, () => this.#pick(['NONE', 'ASCEND', 'DESCEND'])),
      sort_target: this.#maybe(0.35, () => this.#pick(['KEY', 'VERSION', 'CREATE', 'MOD', 'VALUE'])),
      ...{ serializable: this.#flag(0.3), keys_only: this.#flag(0.15), count_only: this.#flag(0.1) },
      ...{ min_mod_revision: bound(), max_mod_revision: bound() },
      ...{ min_create_revision: bound(), max_create_revision: bound() },
    };
  }

  #put(): Drawn {
    const ignoresValue = this.#flag(0.06);
    return {
      key: this.#mostly(KEYS, ODD_KEYS, 0.06),
      value: this.#maybe(ignoresValue === true ? 0.15 : 0.95, () => this.#value()),
      lease: this.#maybe(0.25, () => this.#lease()),
      ...{ prev_kv: this.#flag(0.3), ignore_value: ignoresValue, ignore_lease: this.#flag(0.06) },
    };
  }

  #delete(rangeChance: number): Drawn {
    return { ...this.#keys(rangeChance), prev_kv: this.#flag(0.4) };
  }

  #txn(depth: number): Drawn {
    const op = (): Drawn =>
      pickWeighted<() => Drawn>(this.#prng, [
        [100, () => ({ request_put: this.#put() })],
        [60, () => ({ request_range: this.#range() })],
        [30, () => ({ request_delete_range: this.#delete(0.1) })],
        [depth > 0 ? 25 : 0, () => ({ request_txn: this.#txn(depth - 1) })],
        [1, () => ({})],
      ])();
    const many = (): Drawn[] =>
      repeat(MANY_OPS + this.#prng.below(3), () => ({ request_range: { key: 'a' } }));
    return {
      compare: this.#list(0, 2, () => this.#compare()),
      success: this.#prng.chance(0.002) ? many() : this.#list(0, 3, op),
      failure: this.#list(0, 2, op),
    };
  }

  #compare(): Drawn {
    const operands = {
      VERSION: () => ({ version: this.#mostly([0n, 1n, 2n, 3n], BOUNDARIES, 0.2) }),
      CREATE: () => ({ create_revision: this.#prng.chance(0.3) ? 0n : this.#revision() }),
      MOD: () => ({ mod_revision: this.#prng.chance(0.2) ? 0n : this.#revision() }),
      VALUE: () => ({ value: this.#value() }),
      LEASE: () => ({ lease: this.#prng.chance(0.3) ? 0n : this.#lease() }),
    };
    const targets = Object.keys(operands) as (keyof typeof operands)[];
    const target = this.#pick(targets);
    // The order of the lease ids that a server chooses is a listed difference, which ends the sequence.
    const result = this.#mostly(['EQUAL', 'NOT_EQUAL'], ['GREATER', 'LESS'], target === 'LEASE' ? 0.05 : 0.5);
    return { ...this.#keys(0.2), target, result, ...operands[this.#mostly([target], targets, 0.05)]() };
  }

  #watch(): Drawn {
    const id = (): bigint =>
      this.#mostly([0n, 1n, 2n, 3n], [...BOUNDARIES.filter((n) => n !== -1n), 2n ** 53n], 0.3);
    const create = (): Drawn => ({
      ...this.#keys(0.7),
      start_revision: this.#maybe(0.5, () => this.#revision(3)),
      filters: this.#maybe(0.2, () => this.#list(1, 2, () => this.#pick(['NOPUT', 'NODELETE']))),
      watch_id: this.#maybe(0.3, id),
      ...{ progress_notify: this.#flag(0.2), prev_kv: this.#flag(0.5), fragment: this.#flag(0.2) },
    });
    return pickWeighted<() => Drawn>(this.#prng, [
      [30, () => ({ create_request: create() })],
      [6, () => ({ cancel_request: { watch_id: id() } })],
      [6, () => ({ progress_request: {} })],
      [1, () => ({})],
    ])();
  }

  /** A lease id of the server's choice becomes part of the key, which would sort differently among others. So it gets its own name. */
  #candidate(): Drawn {
    if (this.#prng.chance(0.1)) return { name: 'solo' };
    return { name: this.#mostly(NAMES, [''], 0.03), lease: this.#mostly(LEASES, ODD_LEASES, 0.15) };
  }

  #leader(): unknown {
    if (this.#prng.chance(0.8)) return new Ref('leader', this.#prng.below(2));
    const key = this.#mostly(KEYS, [''], 0.1);
    return this.#maybe(0.9, () => ({ name: 'a', key, rev: this.#revision(), lease: this.#pick(LEASES) }));
  }

  #permission(): Drawn {
    return { permType: this.#pick(['READ', 'WRITE', 'READWRITE', 'READWRITE']), ...this.#keys(0.7) };
  }

  #keys(rangeChance: number): Drawn {
    const key = this.#mostly(KEYS, ODD_KEYS, 0.06);
    if (!this.#prng.chance(rangeChance)) return { key };
    return this.#pick([
      { key: '\0', range_end: '\0' },
      { key: 'a', range_end: 'b' },
      { key: 'a/', range_end: 'a0' },
      { key, range_end: '\0' },
      { key, range_end: this.#mostly(KEYS, ODD_KEYS, 0.2) },
    ]);
  }

  #value(): string {
    // Just above etcd's limit for a request.
    if (this.#prng.chance(0.0001)) return 'v'.repeat(1.5 * 1024 * 1024 + 1);
    return this.#mostly(['1', '2', '3'], ['', '\0', '\xff\xfe', 'v'.repeat(5_000)], 0.15);
  }

  #lease(): unknown {
    return this.#mostly<unknown>(
      [...LEASES, new Ref('lease', this.#prng.below(2))],
      [0n, ...ODD_LEASES],
      0.12,
    );
  }

  #revision(aheadMax = 1): unknown {
    return pickWeighted<() => unknown>(this.#prng, [
      [12, () => new Ref('now', -this.#prng.below(6))],
      [3, () => new Ref('now', 1 + this.#prng.below(aheadMax))],
      [4, () => new Ref('compacted', this.#pick([-1, 0, 0, 1, 2]))],
      [2, () => this.#pick(BOUNDARIES)],
    ])();
  }

  #pick<T>(items: readonly T[]): T {
    return pick(this.#prng, items);
  }

  #mostly<T>(usual: readonly T[], odd: readonly T[], oddChance: number): T {
    return this.#pick(this.#prng.chance(oddChance) ? odd : usual);
  }

  #maybe<T>(chance: number, make: () => T): T | undefined {
    return this.#prng.chance(chance) ? make() : undefined;
  }

  #flag(chance: number): true | undefined {
    return this.#prng.chance(chance) || undefined;
  }

  #list<T>(min: number, max: number, make: () => T): T[] {
    return repeat(min + this.#prng.below(max - min + 1), make);
  }
}
