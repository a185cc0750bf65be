import { setOf, type Interface } from './interface.ts';
import { allCalls, wordsOf, type RedisCall } from './redis-commands.ts';
import { itemsOf, pairsOf, RedisConnection, textOf, type Reply } from './redis-connection.ts';
import type { Subject } from './subject.ts';

/** The Redis port. Each connection uses this version of the protocol. */
const redisPort = (resp: 2 | 3): Interface<RedisCall> => ({
  name: `redis-resp${resp}`,
  users: 'Redis clients',
  requests: () => allCalls,
  open(subject) {
    const connections = new Map<string, RedisConnection>();
    let lastId = '';
    return {
      async answer({ command, on = '', compare }) {
        let connection = connections.get(on);
        if (connection === undefined) {
          connections.set(on, (connection = new RedisConnection(portOf(subject, on))));
          if (resp === 3) await connection.ask('HELLO', resp);
        }
        if (command !== '') connection.send(wordsOf(command.replace('$id', lastId)));
        if (compare === 'later') return null;
        const reply = await connection.read();
        if (command === 'CLIENT ID') lastId = textOf(reply);
        return compare === undefined ? reply : comparisons[compare](reply);
      },
      close() {
        for (const connection of connections.values()) connection[Symbol.dispose]();
      },
    };
  },
});

export const [redisResp2, redisResp3] = [redisPort(2), redisPort(3)];

function portOf(subject: Subject, connection: string): number {
  if (connection.startsWith('sentinel')) return subject.port('sentinel');
  return subject.port('redis', connection === 'follower' ? 'follower' : 'leader');
}

/** The character of a reply's RESP type. */
const typeOf = (reply: Reply): string =>
  typeof reply === 'string' ? reply.charAt(0) : Array.isArray(reply) ? '*' : Object.keys(reply).join();

/** Keeps error codes and nulls, which have the type of a string or an array in RESP2. */
const typesOf = (reply: Reply): unknown =>
  typeof reply === 'string'
    ? /^(-|[$*]-1$)/.test(reply)
      ? reply
      : typeOf(reply)
    : { [typeOf(reply)]: itemsOf(reply).map(typesOf) };

/** In RESP2, a list of fields is an array that starts with a name. A stream entry starts with its id instead. */
function fieldTypesOf(reply: Reply): unknown {
  if (typeof reply === 'string') return typesOf(reply);
  const [first] = itemsOf(reply);
  const hasFields = typeof first === 'string' && /^\$[a-z]/.test(first);
  return {
    [typeOf(reply)]: hasFields
      ? Object.fromEntries(pairsOf(reply).map(([name, value]) => [name, fieldTypesOf(value)]))
      : itemsOf(reply).map(fieldTypesOf),
  };
}

/** The items of a list, or the sections and field names in the text of INFO or CLIENT LIST. */
const namesIn = (reply: Reply): string[] =>
  typeof reply === 'string'
    ? (textOf(reply)
        .replace(/^txt:/, '')
        .match(/^# \w+|^[\w|-]+(?=:)|[\w-]+(?==)/gm) ?? [])
    : itemsOf(reply).map(textOf);

const formatOf = (reply: Reply): unknown =>
  typeof reply === 'string'
    ? reply.replaceAll(/\d+/g, '0')
    : { [typeOf(reply)]: itemsOf(reply).map(formatOf) };

export const comparisons = {
  format: formatOf,
  set: (reply: Reply) => ({ [typeOf(reply)]: itemsOf(reply).map(textOf).sort() }),
  map: (reply: Reply) => ({ [typeOf(reply)]: Object.fromEntries(pairsOf(reply)) }),
  fields: fieldTypesOf,
  types: typesOf,
  names: (reply: Reply) => ({ [typeOf(reply)]: setOf(namesIn(reply)) }),
};
