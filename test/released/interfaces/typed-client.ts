import type * as Library from 'kvraft/client';
import { moduleOf } from '../../support/built-module.ts';
import { shapeOf, type Interface } from './interface.ts';
import { Versions } from './versions.ts';

/** A client call and its arguments. `take` is the number of items to read from a range or watch. */
export interface Call {
  /** The method's path, such as `put` or `access.setUser`. */
  readonly call: string;
  readonly with?: readonly unknown[];
  readonly take?: number;
  /** Makes the call through another client, which has these options. */
  readonly as?: object;
}

const LONG = 'k'.repeat(300);
/** Stands for an argument that is a function. */
const FUNCTION = '$function';
const fence = { lock: 'none', token: 1 };

const calls: readonly Call[] = [
  { call: 'put', with: ['user', '{"name":"Ada"}', { ttl: 300_000, flags: 5 }] },
  { call: 'get', with: ['user'] },
  { call: 'getMany', with: [['user', 'none'], { consistency: 'stale' }] },
  { call: 'put', with: ['user', 'other', { ifVersion: 1 }] },
  { call: 'put', with: ['user', 'other', { ifAbsent: true }] },
  { call: 'put', with: ['user', 'other', { fence }] },
  { call: 'put', with: ['user', 'other', { lease: { id: 999_999 } }] },
  { call: 'put', with: [LONG, 'other'] },
  { call: 'put', with: ['user', 5] },
  { call: 'put', with: ['user', 'other', { tll: 5 }] },
  { call: 'cas', with: ['user', '#1', 'other'] },
  { call: 'cas', with: ['user', '#1', 'too late'] },
  { call: 'cas', with: ['none', '#1', 'other'] },
  { call: 'append', with: ['log', 'one line\n'] },
  { call: 'putHash', with: ['hash', 'a'] },
  { call: 'putHash', with: ['hash', 'b'] },
  {
    call: 'batch',
    with: [
      [
        { op: 'check', key: 'claimed', version: null },
        { op: 'put', key: 'claimed', value: 'me' },
        { op: 'append', key: 'log', value: 'another\n' },
        { op: 'delete', key: 'none' },
      ],
    ],
  },
  {
    call: 'batch',
    with: [
      [
        { op: 'put', key: 'a', value: 'b' },
        { op: 'check', key: 'claimed', version: null },
      ],
    ],
  },
  { call: 'increment', with: ['count'] },
  { call: 'increment', with: ['count', -5, { ttl: 300_000 }] },
  { call: 'increment', with: ['user'] },
  { call: 'touch', with: ['count', 300_000] },
  { call: 'touch', with: ['none', null] },
  { call: 'getset', with: ['count', 'a'] },
  { call: 'getset', with: ['count', 'b'] },
  { call: 'delete', with: ['count'] },
  { call: 'range', with: [{ start: 'h', end: 'm', limit: 2, reverse: true }], take: 5 },
  { call: 'range', with: [{ prefix: 'us' }], take: 1 },
  { call: 'delete', with: ['log', { ifVersion: 1 }] },
  { call: 'delete', with: ['log'] },
  { call: 'delete', with: ['log'] },
  { call: 'watch', with: [{ prefix: 'log', fromVersion: '#1' }], take: 3 },
  { call: 'watch', with: [{ prefix: 'user', fromVersion: '#1', previous: true }], take: 2 },
  { call: 'history', with: ['user', { limit: 2 }] },
  { call: 'get', with: ['user', { at: '#1' }] },
  { call: 'range', with: [{ prefix: 'us', at: '#1' }], take: 1 },
  { call: 'keys', with: [{ prefix: 'ha' }], take: 1 },
  { call: 'put', with: ['dir/a', 'a'] },
  { call: 'deletePrefix', with: ['dir/'] },
  { call: 'delete', with: ['user'] },
  { call: 'delete', with: ['hash'] },
  { call: 'delete', with: ['claimed'] },
  { call: 'batch', with: [[{ op: 'increment', key: 'count', by: 2 }]] },
  { call: 'watch', with: [{ key: 'hash', fromVersion: '#1' }], take: 1 },
  { call: 'tryLock', with: ['job', { ttl: 300_000 }, FUNCTION] },
  { call: 'register', with: ['service', 'a', { ttl: 300_000 }] },
  { call: 'get', with: ['service'], as: { name: 'mailer' } },
  { call: 'tryLock', with: ['service', { ttl: 300_000 }, FUNCTION] },
  { call: 'status' },
  { call: 'close' },
  { call: 'get', with: ['user'] },
  // A second client, which expects a different cluster ID.
  { call: 'connect', with: [{ clusterId: '0'.repeat(32) }] },
];

export const typedClient: Interface<Call> = {
  name: 'typed-client',
  users: 'programs that use the client',
  requests: () => calls,
  async open(subject) {
    const { connect, KvraftError } = await moduleOf<typeof Library>(subject.build, 'client/index.js');
    const servers = `127.0.0.1:${subject.port('kvraft')}`;
    const client = await connect({ servers });
    const versions = new Versions();
    const again = (options: object): Promise<Library.Client> => connect({ servers, ...options });
    return {
      async answer(request) {
        const { call, with: given = [], take, as } = versions.fill(request);
        const values = given.map((value) => (value === FUNCTION ? () => 'result' : value));
        try {
          await using other = as === undefined ? null : await again(as);
          const result =
            call === 'connect' ? again(values[0] as object) : callOf(other ?? client, call, values);
          const value =
            take === undefined ? await result : await taken(result as AsyncIterable<unknown>, take);
          if (call === 'settings.list') return { resolves: byName(value as Library.SettingInfo[]) };
          return { resolves: call === 'status' ? shapeOf(value) : versions.mask(value) };
        } catch (error) {
          return { rejects: error instanceof KvraftError ? versions.mask(error) : String(error) };
        }
      },
      close: () => client.close(),
    };
  },
};

/** The values of these settings follow the machine's memory or disk. */
const AUTOMATIC_SETTINGS = ['redisRequestMemoryBytesMax', 'historyBytesMax', 'logBytesMax'];

/** Later releases can add settings, and reword their descriptions. */
const byName = (settings: readonly Library.SettingInfo[]): object =>
  Object.fromEntries(
    settings.map(({ name, description, ...rest }) => {
      const { value, safeMax } = rest;
      const automatic = AUTOMATIC_SETTINGS.includes(name)
        ? (shapeOf({ value, ...(safeMax && { safeMax }) }) as object)
        : {};
      return [name, { description: shapeOf(description), ...rest, ...automatic }];
    }),
  );

/** Calls a method without type checking, because some calls are intentionally invalid. */
function callOf(target: unknown, path: string, values: readonly unknown[]): unknown {
  const [name = '', ...rest] = path.split('.');
  const member = (target as Record<string, unknown>)[name];
  return rest.length > 0
    ? callOf(member, rest.join('.'), values)
    : Reflect.apply(member as () => unknown, target, values);
}

async function taken(items: AsyncIterable<unknown>, count: number): Promise<unknown[]> {
  const all: unknown[] = [];
  for await (const item of items) if (all.push(item) >= count) break;
  return all;
}
