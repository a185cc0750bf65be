import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { executableOf } from '../../support/processes.ts';
import { fieldsOf, shapeOf, type Interface } from './interface.ts';
import { roundTime, Versions } from './versions.ts';

export interface Call {
  readonly arguments: readonly string[];
  /** The content of standard input, and of the file `input`. */
  readonly input?: string;
  readonly environment?: Readonly<Record<string, string>>;
  /**
   * By default the output is compared exactly. `json`: the lines of JSON on standard output and standard error, without their
   * messages. `fields`: the names of the JSON fields. `code`: only the exit code, because the output is for people.
   */
  readonly compare?: 'json' | 'fields' | 'code';
}

/** The shell runs all client commands in a single process. */
const script = `
put user Ada --if-version #1 --ttl 5m
get user
get user --json
getm user
getm user --json
put new "two words" --if-absent --json
append new '\tand more'
put-hash hash a
put-hash hash b
put-hash hash c --json
incr count
incr count -5 --json
touch count 5m
touch count never --json
getset count a
getset count b --json
delete count
range --prefix user
range --start h --end z --limit 2 --reverse --keys-only
range --prefix new --json --stale
watch --from-version #1 --prefix user --count 2
watch --from-version #1 --prefix new --count 1 --json
delete hash
delete user --json
exit
get none
`;

/** Each call takes about a third of a second, mostly for startup. */
const calls: readonly Call[] = [
  { arguments: ['put', 'user', '-'], input: 'any bytes\n' },
  { arguments: ['get', 'none'] },
  { arguments: ['shell'], input: script },
  { arguments: ['lock', 'job', '--ttl', '5s', '--', 'sh', '-c', 'put=${KVRAFT_FENCE:?}; echo held; exit 7'] },
  {
    arguments: ['load', 'input'],
    input: '{"key":"new/1","value":"a"}\n{"op":"append","key":"new/1","value":"b"}\n',
  },
  { arguments: ['export', '--prefix', 'new', '--quiet'] },
  { arguments: ['--version'] },
  { arguments: ['status', '--json', '--config', 'config.json'] },
  { arguments: ['status', '--json'] },
  { arguments: ['cas', 'new', '#1', 'a', '--json'], compare: 'json' },
  {
    arguments: ['shell'],
    input: 'history user --limit 2 --json\nget user --at #1 --json\nundo user --json\nls --json\n',
    compare: 'json',
  },
  {
    arguments: [
      ...['watch', 'user', '--from-version', '#2', '--count', '1', '--previous', '--exec'],
      'echo "$KVRAFT_EVENT $KVRAFT_EVENT_KEY $KVRAFT_EVENT_VALUE ${KVRAFT_EVENT_VERSION:+version} $KVRAFT_EVENT_PREVIOUS"',
    ],
  },
  { arguments: ['backup', 'backup.kvb', '--json'], compare: 'fields' },
  { arguments: ['backup', '--verify', 'backup.kvb', '--json'], compare: 'fields' },
  { arguments: ['backup', '--verify', 'input'], input: 'not a backup', compare: 'code' },
  { arguments: ['restore', 'backup.kvb'], compare: 'code' },
  { arguments: ['member', 'list', '--json', '--config', 'config.json'], compare: 'fields' },
  { arguments: ['explain', '--json', '--config', 'config.json'], compare: 'code' },
  { arguments: ['probe', '0', '--local', '--config', 'config.json'], compare: 'code' },
  { arguments: ['load', 'input'], input: '[{"key":"consul/a","flags":5,"value":"YQ=="}]' },
  { arguments: ['shell'], input: 'get consul/a --json\ndelete --prefix consul/\n' },
  { arguments: ['upgrade', '--check', '--config', 'config.json'], compare: 'code' },
  { arguments: ['upgrade', '--finish', '--config', 'config.json'], compare: 'code' },
];

export const commands: Interface<Call> = {
  name: 'commands',
  users: 'scripts that parse command output',
  requests: () => calls,
  open(subject) {
    const versions = new Versions();
    const named = (version: string): string => versions.nameOf(Number(version));
    return {
      async answer(call) {
        const { arguments: words, input = '', environment, compare } = versions.fill(call);
        writeFileSync(join(subject.cluster.folder, 'input'), input);
        const child = spawn(process.execPath, [executableOf(subject.build), ...words], {
          cwd: subject.cluster.folder,
          env: { ...process.env, KVRAFT_SERVERS: `127.0.0.1:${subject.port('kvraft')}`, ...environment },
          stdio: ['pipe', 'pipe', 'pipe'],
        });
        child.stdin.end(input);
        const exit = once(child, 'close');
        const [output, errors] = await Promise.all([text(child.stdout), text(child.stderr)]);
        const [code] = (await exit) as [number];
        if (words[0] === 'status') return { code, output: shapeOf(JSON.parse(output)) };
        if (compare === 'code' || words[0] === 'load') return { code };
        if (compare === 'fields') return { code, output: fieldsOf(jsonLines(output)) };
        if (compare === 'json') {
          const failures = jsonLines(errors).filter((line) => 'error' in line);
          return { code, output: versions.mask(jsonLines(output)), errors: versions.mask(failures) };
        }
        return {
          code,
          output: output
            .replace(/^\d+\.\d+\.\S+\n$/, '<version>')
            .replaceAll(/(?<=^OK |^VALUE |^(put|delete)\t|"version":)\d+/gm, named)
            .replaceAll(/(?<="ttl":)\d+/g, (left) => String(roundTime(Number(left), 100_000)))
            .replaceAll(/(?<=^VALUE \S+ )\d+/gm, (left) => String(roundTime(Number(left), 100))),
        };
      },
    };
  },
};

const jsonLines = (output: string): object[] =>
  (output.match(/^[[{].*$/gm) ?? []).map((line) => JSON.parse(line) as object);
