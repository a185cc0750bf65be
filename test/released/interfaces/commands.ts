import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Program, type CommandResult } from '../../support/command.ts';
import { executableOf, until } from '../../support/processes.ts';
import { fieldsOf, statusShapeOf, valuesOf, type Interface } from './interface.ts';
import type { Role, Subject } from './subject.ts';
import { roundTime, Versions } from './versions.ts';

export interface Call {
  /** `$leader` and `$follower` stand for the IDs of these servers. */
  readonly arguments: readonly string[];
  /** The content of standard input, and of the file `input`. */
  readonly input?: string;
  readonly environment?: Readonly<Record<string, string>>;
  /**
   * By default the output is compared exactly. `json`: the lines of JSON on standard output and standard error, without their
   * messages. `fields`: the names of the JSON fields. `code`: only the exit code, because the output is for people.
   */
  readonly compare?: 'json' | 'fields' | 'code';
  /** With `fields`: also compare the values at these paths, such as `problems[].code`. */
  readonly values?: readonly string[];
  /** Repeat the command until its output contains this text. In the background: wait until it has printed the text. */
  readonly until?: string;
  /** `start` leaves the command running. `interrupt` sends SIGINT to that command, and compares its result. */
  readonly background?: 'start' | 'interrupt';
}

/** A command whose arguments are separated by spaces. */
export const run = (line: string, compare?: Call['compare'], more: Partial<Call> = {}): Call => ({
  arguments: line.split(' '),
  ...(compare && { compare }),
  ...more,
});

/** Compares the fields of a command's JSON, and the values at these paths. */
export const runForJson = (line: string, ...values: readonly string[]): Call =>
  run(`${line} --json`, 'fields', values.length > 0 ? { values } : {});

export const interrupt: Call = { arguments: [], background: 'interrupt', compare: 'code' };

const TIMEOUT_MS = 120_000;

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

const undoScript = `
put undone/a old --json
put undone/b old --json
delete undone/a --json
undo undone/a --dry-run --json
undo undone/a --expired-ttl 5m --json
undo --prefix undone/ --to #1 --keep-newer --json
undo undone/b --keep-newer --json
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
  { arguments: ['slow-requests', '--json', '--config', 'config.json'], compare: 'code' },
  { arguments: ['probe', '0', '--local', '--config', 'config.json'], compare: 'code' },
  { arguments: ['load', 'input'], input: '[{"key":"consul/a","flags":5,"value":"YQ=="}]' },
  { arguments: ['shell'], input: 'get consul/a --json\ndelete --prefix consul/\n' },
  { arguments: ['shell'], input: undoScript, compare: 'json' },
  run('get user --at 2000-01-01T00:00:00Z', 'code'),
  { arguments: ['upgrade', '--check', '--config', 'config.json'], compare: 'code' },
  { arguments: ['upgrade', '--finish', '--config', 'config.json'], compare: 'code' },
];

export const commands: Interface<Call> = {
  name: 'commands',
  users: 'scripts that parse command output',
  requests: () => calls,
  open(subject) {
    const versions = new Versions();
    let running: Program | undefined;
    return {
      async answer(request) {
        const call = versions.fill(request);
        const { background, until: text = '' } = call;
        if (background === undefined) return comparable(call, await finish(subject, call), versions);
        if (background === 'start') {
          const started = (running = subject.cluster.adopt(start(subject, call)));
          const hasPrinted = async (): Promise<boolean> => {
            if (started.process.exitCode !== null)
              throw new Error(`the command has ended: ${started.stderr}`);
            return contains(started, text);
          };
          await until(`the command prints ${text}`, hasPrinted, TIMEOUT_MS);
          return null;
        }
        if (running === undefined) throw new Error('no command runs in the background');
        running.process.kill('SIGINT');
        return comparable(call, await running.ended(TIMEOUT_MS), versions);
      },
    };
  },
};

const contains = ({ stdout, stderr }: Pick<CommandResult, 'stdout' | 'stderr'>, text: string): boolean =>
  (stdout + stderr).includes(text);

function start(subject: Subject, { arguments: words, input = '', environment }: Call): Program {
  const cwd = subject.cluster.folder;
  writeFileSync(join(cwd, 'input'), input);
  // A placeholder for a version has become a number.
  const filled = words
    .map(String)
    .map((word) => word.replace(/^\$(leader|follower)$/, (_, role: Role) => String(subject.server(role).id)));
  // Commands keep contexts and the addresses of members in the home directory.
  const env = { HOME: cwd, KVRAFT_SERVERS: `127.0.0.1:${subject.port('kvraft')}`, ...environment };
  return new Program(executableOf(subject.build), filled, { cwd, env, input });
}

function finish(subject: Subject, call: Call): Promise<CommandResult> {
  const { until: text = '' } = call;
  const attempt = async (): Promise<CommandResult | false> => {
    const result = await start(subject, call).ended(TIMEOUT_MS);
    return contains(result, text) && result;
  };
  return until(`the command prints ${text}`, attempt, TIMEOUT_MS);
}

/** The part of a command's result that must stay compatible. */
export function comparable(call: Call, { code, stdout, stderr }: CommandResult, versions: Versions): object {
  const { arguments: words, compare, values } = call;
  if (compare === 'code' || words[0] === 'load') return { code };
  if (compare === 'fields') {
    const lines = jsonLines(stdout);
    return { code, output: fieldsOf(lines), ...(values && { values: valuesOf(lines.at(-1), values) }) };
  }
  if (compare === 'json') {
    const failures = jsonLines(stderr).filter((line) => 'error' in line);
    return { code, output: versions.mask(jsonLines(stdout)), errors: versions.mask(failures) };
  }
  if (words[0] === 'status') return { code, output: statusShapeOf(stdout) };
  return {
    code,
    output: stdout
      .replace(/^\d+\.\d+\.\S+\n$/, '<version>')
      .replaceAll(/(?<=^OK |^VALUE |^(put|delete)\t|"version":)\d+/gm, (version) =>
        versions.nameOf(Number(version)),
      )
      .replaceAll(/(?<="ttl":)\d+/g, (left) => String(roundTime(Number(left), 100_000)))
      .replaceAll(/(?<=^VALUE \S+ )\d+/gm, (left) => String(roundTime(Number(left), 100))),
  };
}

const jsonLines = (output: string): object[] =>
  (output.match(/^[[{].*$/gm) ?? []).map((line) => JSON.parse(line) as object);
