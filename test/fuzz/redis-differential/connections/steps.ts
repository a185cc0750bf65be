/** Draws what several connections send. Words such as `<id1>` and `<addr1>` stand for a field of that connection in CLIENT LIST. */
import type { Prng } from '#dist/base/prng.js';
import { repeat } from '../../choices.ts';

export const CONNECTIONS = 4;
export const QUEUES = ['q1', 'q2'];

/** A pipeline of commands, whose arguments are separated by spaces. */
export interface Step {
  readonly connection: number;
  readonly commands: readonly string[];
}

const STORES = [
  'set {key} 1',
  'mset {key} 1 {key} 2',
  'setnx {key} 1',
  'expire {key} 1000',
  'hset {key} f v',
  "eval redis.call('set',KEYS[1],1) 1 {key}",
];

/** A grammar. `{name}` stands for one of the alternatives of that name. */
// prettier-ignore
const RULES: Readonly<Record<string, readonly string[]>> = {
  n: repeat(CONNECTIONS, String),
  key: ['a:1', 'a:2', 'b:1', 'c'],
  queue: QUEUES,
  channel: ['news', 'notes', '__redis__:invalidate'],
  read: ['get {key}', 'mget {key} {key}', 'exists {key}', 'hget {key} f', 'llen {queue}', "eval return(redis.call('type',KEYS[1])) 2 {key} {key}"],
  write: [...STORES, 'del {key}'],
  store: STORES,
  // A block does not delete a key that it has created; see "Keys that exist only within a request" among the differences.
  data: ['{read}', '{read}', '{write}', '{read};{write};{read}', 'multi;{read};{read};exec', 'multi;{write};{store};exec'],
  watching: ['watch {key}', 'watch {key} {queue}', 'unwatch', 'multi;{write};exec', 'multi;{read};discard', '{write}'],
  blocking: [
    'blpop {queue} 0', 'brpop {queue} {queue} 0', 'blmove q1 q2 left left 0', 'rpush {queue} x', 'rpush {queue} y z', 'lpop {queue}',
    'client unblock <id{n}>', 'client unblock <id{n}> error', 'client unblock <id{n}> {junk}',
  ],
  subscription: ['subscribe {channel}', 'subscribe {channel} {channel}', 'unsubscribe {channel}', 'psubscribe n*', 'punsubscribe', 'ssubscribe news', 'sunsubscribe', 'ping'],
  pubsub: [
    '{subscription}', '{subscription};{subscription};{subscription}', '{read};{subscription};{subscription};{read}',
    'publish news m', 'publish notes m', 'spublish news m', 'pubsub numsub {channel}', 'pubsub numpat',
  ],
  option: ['noloop', 'optin', 'optout', 'bcast', 'bcast prefix {prefix}', 'redirect <id{n}>', 'redirect <id{n}>'],
  prefix: ['a', 'a:', 'b:', 'q'],
  tracking: [
    'client tracking on', 'client tracking on {option}', 'client tracking on {option} {option}', 'client tracking on {junk}', 'client tracking on prefix a',
    'client caching yes;{data}', 'client caching no;{data}', 'client caching yes;client trackinginfo', 'client caching {junk}', 'client getredir',
    // Valkey remembers the keys of a client that has turned tracking off, until they change.
    'hello 3;client tracking off;flushall', 'reset;flushdb', '{data}', '{data}', '{data}',
  ],
  junk: ['0', '-1', 'z', '99999999'],
  not: ['', '', 'not-'],
  match: [
    'id <id{n}>', 'id <id{n}> <id{n}>', 'addr <addr{n}>', 'laddr <laddr{n}>', 'ip 127.0.0.1', 'type normal', 'type pubsub', 'type primary',
    'user default', 'name name{n}', 'flags t', 'flags b', 'flags eT', 'lib-name lib{n}', 'lib-ver {n}', 'db {n}', 'capa r', '{field} {junk}',
  ],
  field: ['id', 'addr', 'laddr', 'type', 'user', 'flags', 'db', 'capa', 'maxage', 'idle', 'skipme'],
  filter: ['{not}{match}', '{not}{match}', '{not}{match}', 'skipme yes', 'skipme no'],
  clients: [
    'client info', 'client list', 'client list {filter}', 'client list {filter} {filter}', 'client list {field}', 'client getname', 'client id',
    'client kill <addr{n}>', 'client kill {junk}', 'client kill {filter} not-id <idcontrol>', 'client {junk}', 'client help',
    'client setname name{n}', 'client setinfo lib-name lib{n}', 'client setinfo lib-ver {n}', 'client setinfo {junk} 1',
    'client no-evict on;client no-touch on', 'client no-evict off', 'client no-touch {junk}', 'hello 2', 'hello 3',
  ],
};

const TOPICS = ['data', 'watching', 'blocking', 'pubsub', 'tracking', 'clients'];

export function drawSteps(prng: Prng, count: number): Step[] {
  const pick = (choices: readonly string[] = []): string => choices[prng.below(choices.length)] ?? '';
  const expand = (rule: string): string =>
    pick(RULES[rule]).replaceAll(/\{(\w+)\}/g, (_, name: string) => expand(name));
  const topics = repeat(4, () => pick(TOPICS));
  return [
    ...repeat(CONNECTIONS, (connection) => ({
      connection,
      commands: [prng.chance(0.7) ? 'hello 3' : 'hello 2'],
    })),
    ...repeat(count, () => ({
      connection: prng.below(CONNECTIONS),
      commands: expand(pick(topics)).split(';'),
    })),
  ];
}
