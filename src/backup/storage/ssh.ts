/**
 * Reads a directory of another machine over one SSH connection. That machine runs a shell loop with GNU tools, so its version of
 * kvraft does not matter. A request is one line, and a reply is a line with its size, or with -1 for a missing file, and its bytes.
 */
import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import type { Socket } from 'node:net';
import { shellWord } from '../../base/shell-word.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { sshUrl, type RemoteDirectory } from './ssh-url.ts';
import { StorageError, type Chunks, type Storage, type StoredObject } from './storage.ts';

const CHUNK_BYTES = 4 * 1024 * 1024;
const ERROR_CHARS_MAX = 1_024;
const GREETING = 'kvraft-directory';

/** A file can be deleted at any time, so its size and its bytes come from one descriptor. */
const SERVER = [
  `cd "$1" || exit; export LC_ALL=C; echo; echo ${GREETING};`,
  'while read -r chunk name; do',
  'if [ "$chunk" = list ]; then',
  String.raw`list=$(find . -maxdepth 1 -ignore_readdir_race -type f -printf "%s %T@ %f\n") || exit;`,
  'printf %s "$list" | wc -c; printf %s "$list";',
  'elif command exec 3< "./$name"; then',
  `left=$(($(stat -L -c %s /proc/self/fd/3) - chunk * ${CHUNK_BYTES})); echo $((left < 0 ? 0 : left < ${CHUNK_BYTES} ? left : ${CHUNK_BYTES}));`,
  `dd bs=${CHUNK_BYTES} skip="$chunk" count=1 iflag=fullblock status=none <&3 || exit;`,
  'elif [ -e "./$name" ]; then exit 1; else echo -1; fi; done',
].join(' ');

/** Only its owner and root can read a backup. */
const LAUNCHER =
  'if [ -O "$2" ] || [ "$(id -u)" = 0 ]; then exec sh -c "$1" sh "$2"; else exec sudo sh -c "$1" sh "$2"; fi';

export class SshStorage implements Storage {
  readonly prefix: string;
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #output: AsyncIterator<Buffer, undefined>;
  readonly #ended: Promise<KvraftError>;
  #unread: Buffer = Buffer.alloc(0);
  /** Settles once the last request so far has its reply. */
  #turn: Promise<unknown>;
  #pending = 0;

  /** `signal` closes the connection. An idle connection does not keep the process alive. */
  constructor(remote: RemoteDirectory, signal: AbortSignal) {
    this.prefix = sshUrl(remote);
    const command = ['sh', '-c', LAUNCHER, 'sh', SERVER, remote.directory].map(shellWord).join(' ');
    const child = (this.#child = spawn('ssh', [remote.host, command], { signal }));
    let errors = '';
    child.stderr.setEncoding('utf8').on('data', (text: string) => {
      errors = (errors + text).slice(-ERROR_CHARS_MAX);
    });
    child.on('error', ({ message }) => (errors += `\n${message}`));
    // The end of the output reports a broken connection.
    child.stdin.on('error', () => undefined);
    this.#ended = new Promise((resolve) =>
      child.once('close', () => {
        if (signal.aborted) return resolve(new KvraftError('ABORTED', 'interrupted'));
        const cause = errors.trim().split('\n').at(-1) || 'the connection has ended';
        // The local and the remote shell each remove one level of quotes.
        const advice = `check that ssh ${remote.host} sudo ls ${shellWord(shellWord(remote.directory))} works, or name another location`;
        resolve(new StorageError('UNREACHABLE', `cannot read ${this.prefix} (${cause}): ${advice}`));
      }),
    );
    this.#output = child.stdout[Symbol.asyncIterator]() as AsyncIterator<Buffer, undefined>;
    this.#turn = this.#skipLoginMessages();
    // The first request reports a failure.
    this.#turn.catch(() => undefined);
    this.#countPending(0);
  }

  async *list(after = ''): AsyncGenerator<StoredObject> {
    const lines = String(await this.#ask('list')).matchAll(/^(\d+) ([\d.]+) (.+)$/gm);
    yield* Array.from(lines, ([, bytes, seconds, name = '']) => ({
      name,
      bytes: Number(bytes),
      modifiedAtMs: Number(seconds) * 1_000,
    }))
      .filter(({ name }) => name > after)
      .sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  async *read(name: string): Chunks {
    for (let number = 0, isLast = false; !isLast; number++) {
      const chunk = await this.#ask(`${number} ${name}`);
      if (chunk === null) throw new StorageError('NOT_FOUND', `${this.prefix}${name} does not exist`);
      isLast = chunk.length < CHUNK_BYTES;
      if (chunk.length > 0) yield chunk;
    }
  }

  write(): Promise<void> {
    return Promise.reject(invalid(`${this.prefix} can only be read: run the backup on that machine`));
  }

  remove(): Promise<void> {
    return this.write();
  }

  /** Requests are sent at once, and their replies are read in turn. */
  async #ask(request: string): Promise<Buffer | null> {
    this.#countPending(1);
    this.#child.stdin.write(`${request}\n`);
    const reply = this.#turn.then(async () => {
      const bytes = Number(await this.#line());
      return bytes < 0 ? null : this.#take(bytes);
    });
    this.#turn = reply;
    return reply.finally(() => this.#countPending(-1));
  }

  #countPending(change: number): void {
    const child = this.#child;
    this.#pending += change;
    for (const handle of [child, ...([child.stdin, child.stdout, child.stderr] as Socket[])])
      handle[this.#pending > 0 ? 'ref' : 'unref']();
  }

  /** The files that a login shell runs can print text. */
  async #skipLoginMessages(): Promise<void> {
    while ((await this.#line()) !== GREETING);
  }

  async #line(): Promise<string> {
    while (!this.#unread.includes('\n')) this.#unread = Buffer.concat([this.#unread, await this.#receive()]);
    return String(await this.#take(this.#unread.indexOf('\n') + 1)).trim();
  }

  async #take(bytes: number): Promise<Buffer> {
    const parts = [this.#unread];
    for (let length = this.#unread.length; length < bytes; length += (parts.at(-1) as Buffer).length)
      parts.push(await this.#receive());
    const all = parts.length === 1 ? this.#unread : Buffer.concat(parts);
    this.#unread = all.subarray(bytes);
    return all.subarray(0, bytes);
  }

  async #receive(): Promise<Buffer> {
    const { done, value } = await this.#output
      .next()
      .catch(() => ({ done: true, value: undefined }) as const);
    if (done === true) throw await this.#ended;
    return value;
  }
}
