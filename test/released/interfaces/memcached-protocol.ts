import { exchange } from './exchange.ts';
import { setOf, type Interface } from './interface.ts';
import { roundTime, Versions } from './versions.ts';

const texts = [
  'set k 5 0 5\r\nhello\r\n',
  'add k 5 0 5\r\nhello\r\n',
  'add new 0 300 3\r\nabc\r\n',
  'replace k 7 0 3\r\nabc\r\n',
  'replace none 7 0 3\r\nabc\r\n',
  'append k 0 0 2\r\nde\r\nprepend k 0 0 2\r\nxy\r\nappend none 0 0 1\r\na\r\n',
  'get k new none\r\n',
  'gets k none\r\n',
  'cas k 1 0 1 #1\r\na\r\n',
  'cas k 1 0 1 1\r\na\r\n',
  'cas none 1 0 1 1\r\na\r\n',
  'gat 300 k none\r\n',
  'gats 300 k\r\n',
  'touch k 0\r\ntouch none 0\r\n',
  'set n 0 0 2\r\n41\r\nincr n 1\r\ndecr n 50\r\nincr none 1\r\nincr k 1\r\n',
  'delete k\r\ndelete k\r\n',
  'set quiet 0 0 1 noreply\r\na\r\nincr quiet 1 noreply\r\ntouch quiet 0 noreply\r\ndelete quiet noreply\r\nmn\r\n',
  'ms m 5 T300 F5 c\r\nhello\r\n',
  'mg m v t f c s k Oopaque\r\n',
  'mg m\r\nmg none\r\nmg none q\r\nmn\r\n',
  'ms m 1 C1\r\na\r\nms m 1 ME\r\na\r\nms m 2 MA\r\n!!\r\nmg m v\r\n',
  'mg bGV4 b k N30 v t\r\nmg bGV4 b k\r\n',
  'ma count N0 J10 v\r\nma count D5 v t\r\nma count MD D1 v\r\nma none\r\n',
  'md m I T30\r\nmg m v c\r\nmd m\r\nmd m\r\n',
  'me none\r\nme new\r\n',
  'flush_all 300\r\nflush_all noreply\r\nflush_all\r\nget new n\r\n',
  'version\r\nverbosity 1\r\n',
  'stats reset\r\n',
  'stats\r\n',
  'stats settings\r\n',
  'get\r\n',
  'fetch k\r\n',
  'set k 0 0\r\n',
  'set k 0 0 x\r\n',
  'set k 0 0 2\r\nhello\r\n',
  `get ${'k'.repeat(251)}\r\n`,
  'quit\r\nget k\r\n',
];

/** Each request is sent on a new connection. */
export const memcachedProtocol: Interface<string> = {
  name: 'memcached-protocol',
  users: 'memcached clients',
  requests: () => texts,
  open(subject) {
    const versions = new Versions();
    const named = (version: string): string => versions.nameOf(Number(version));
    const rounded = (left: string): string => String(roundTime(Number(left), 100));
    return {
      async answer(text) {
        const reply = await exchange(subject.port('memcached'), versions.fill(text));
        const statistics = [...reply.matchAll(/^STAT (\S+) /gm)].map(([, name]) => name);
        if (statistics.length > 0) return setOf(statistics);
        return reply
          .replaceAll(/(?<=^VALUE \S+ \d+ \d+ )\d+(?=\r$)/gm, named)
          .replaceAll(/(?<=^ME .*\bcas=)\d+/gm, named)
          .replaceAll(/(?<=^ME .*\bexp=)\d+/gm, rounded)
          .replaceAll(/(?<=^(HD|VA) .*\bc)\d+/gm, named)
          .replaceAll(/(?<=^(HD|VA) .*\bt)\d+/gm, rounded);
      },
    };
  },
};
