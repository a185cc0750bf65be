import { exchange } from './exchange.ts';
import type { Interface } from './interface.ts';
import { roundTime, Versions } from './versions.ts';

/** A request in a dialect, sent to the leader or the follower. */
export interface Said {
  readonly dialect: string;
  readonly to: 'leader' | 'follower';
  readonly text: string;
}

const DIALECTS = ['kvraft', 'raft-golang', 'redirect', 'redirect-legacy'];

const texts = [
  'set greeting 300 5\r\nhello\r\n',
  'get greeting\r\n',
  'getm greeting\r\n',
  'cas greeting 0 #1 7\r\ngoodbye\r\n',
  'cas greeting 0 #1 4\r\nouch\r\n',
  'cas none 0 #1 1\r\nx\r\n',
  'delete greeting\r\n',
  'delete greeting\r\n',
  // Pipelined requests, some with noreply, and with bare line feeds.
  'set a 0 3 noreply\r\nabc\r\nget a\r\ncas a 0 1 1 noreply\r\nx\r\ndelete a noreply\r\nget a\r\n',
  '\r\n set  a 0 4\n\0\xff\r\n\n get a \ndelete a\n',
  'set greeting\r\nget greeting\r\n',
  'set greeting 0 3\r\nhello\r\nget greeting\r\n',
  `set ${'k'.repeat(251)} 0 3\r\nabc\r\nget greeting\r\n`,
  'fetch greeting\r\n',
];

const said = (dialect: string, to: Said['to'], ...lines: readonly string[]): Said[] =>
  lines.map((text) => ({ dialect, to, text }));

export const textProtocol: Interface<Said> = {
  name: 'text-protocol',
  users: 'clients of the text protocol',
  requests: () => [
    ...said('kvraft', 'leader', ...texts),
    ...DIALECTS.flatMap((dialect) => [
      ...said(dialect, 'leader', `set ${dialect} 0 1\r\na\r\n`, `set ${dialect} 0 1\r\nb\r\n`),
      ...said(dialect, 'leader', 'get none\r\n', `cas ${dialect} 0 1 1\r\nc\r\n`, 'fetch\r\n'),
      // A noreply request is executed even if it is sent to a follower.
      ...said(dialect, 'follower', 'get none\r\n', 'set quiet 0 1 noreply\r\nd\r\nget none\r\n'),
      ...said(dialect, 'leader', 'delete quiet\r\n'),
    ]),
  ],
  open(subject) {
    const versions = new Versions();
    return {
      async answer({ dialect, to, text }) {
        const reply = await exchange(subject.port(dialect, to), versions.fill(text));
        return reply
          .replaceAll(/(?<=^OK )\d+(?=\r$)/gm, (version) => versions.nameOf(Number(version)))
          .replaceAll(
            /^VALUE (\d+) (\d+) (\d+)\r$/gm,
            (_, version: string, left: string, length: string) =>
              `VALUE ${versions.nameOf(Number(version))} ${roundTime(Number(left), 100)} ${length}\r`,
          )
          .replaceAll(/^REDIRECT \d+\r$/gm, 'REDIRECT <id>\r')
          .replaceAll(/^ERR_REDIRECT \S+ \d+\r$/gm, 'ERR_REDIRECT <host> <port>\r');
      },
    };
  },
};
