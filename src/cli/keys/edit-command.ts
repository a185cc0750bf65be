import { spawn } from 'node:child_process';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline/promises';
import type { Command } from 'commander';
import { call, redisKeyOf } from '../../api/collections/commands.ts';
import { encodeUtf8, textOf } from '../../base/byte-strings.ts';
import { utf8OrNull } from '../../base/utf8.ts';
import { hasCode, invalid, KvraftError } from '../../common/errors.ts';
import type { Client, Entry } from '../../client/index.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { foreignEnvironment } from '../memory/allocator.ts';
import { runOnKeys } from './command-keys.ts';
import { databaseOption, type KeyNaming } from './key-naming.ts';
import { writeVersion } from './output.ts';
import type { ClientSession } from '../connection/session.ts';
import { KvClient } from '../../client/kv-client.ts';
import { redisOf, wrongType } from '../../client/collections.ts';
import { temporaryDirectory } from '../../common/own-directories.ts';
import { replaceFile } from '../../base/replace-file.ts';

const NOTHING = new Uint8Array();

const NAME_CHARS_MAX = 100;
const RETURN = 0x0d;
const NEWLINE = 0x0a;

export function registerEdit(program: Command, session: ClientSession): void {
  session
    .addOptions(program.command('edit'))
    .summary('edit a value in $EDITOR')
    .description('edit a value in your editor ($VISUAL, $EDITOR or vi)')
    .argument('<key>', 'key to edit; created if it does not exist')
    .addOption(databaseOption())
    .addHelpText(
      'after',
      '\nIf another client changes the key while you edit it, both versions are kept' +
        '\nand you are asked how to proceed. The key keeps its remaining TTL.',
    )
    .action((name: string, _options: object, command: Command) =>
      runOnKeys(session, command, async (client, signal, keys) => {
        const key = keys.key(name);
        const entry = await readText(client, key, signal);
        if (entry === null) await keys.hint();
        const draft = await Draft.create(key, entry?.value ?? NOTHING);
        let version: number | null;
        try {
          version = await editUntilWritten(client, keys, key, entry, draft, signal);
        } catch (error) {
          console.error(`kvraft: your text is saved in ${draft.path}`);
          if (!(error instanceof EditorFailed)) throw error;
          console.error(`kvraft: ${error.message}`);
          return exitCodes.failed;
        }
        await draft.remove();
        if (version === null) console.error('kvraft: nothing was changed');
        else await writeVersion(session, { version }, undefined);
        return exitCodes.done;
      }),
    );
}

/** The editor exited with an error. Users can cancel an edit this way, for example with `:cq` in vi. */
class EditorFailed extends Error {}

/** The entry and the time at which it was read, since its TTL keeps running during the edit. */
type Seen = (Pick<Entry, 'value' | 'version' | 'flags' | 'ttl'> & { readonly readAtMs: number }) | null;

async function readText(client: Client, key: string, signal: AbortSignal): Promise<Seen> {
  const entry = await client.get(key, { signal });
  if (entry === null) return null;
  if (entry.collection !== undefined)
    throw wrongType(key, entry.collection, 'use "kvraft redis" to change it');
  if (utf8OrNull(entry.value) === null) {
    const advice = 'use "kvraft get" and "kvraft put <key> -" instead';
    throw invalid(`the value of ${JSON.stringify(key)} is not UTF-8 text: ${advice}`);
  }
  const { value, version, flags, ttl } = entry;
  return { value, version, flags, ttl, readAtMs: performance.now() };
}

/** Resolves with the new version, or with null if the value is unchanged. */
async function editUntilWritten(
  client: Client,
  naming: KeyNaming,
  key: string,
  first: Seen,
  draft: Draft,
  signal: AbortSignal,
): Promise<number | null> {
  let seen = first;
  let paths = [draft.path];
  while (true) {
    if (paths.length > 0) await edit(paths);
    const before = seen?.value ?? NOTHING;
    // The original value determines whether a trailing newline is kept.
    const value = await draft.read(first?.value ?? NOTHING);
    if (Buffer.compare(value, before) === 0) return null;
    try {
      return await write(client, key, value, seen, signal);
    } catch (error) {
      if (!isConflict(error)) throw error;
      console.error(
        naming.inMessage(
          `kvraft: another client changed ${JSON.stringify(key)} while you were editing: ${error.message}`,
        ),
      );
      if (!process.stdin.isTTY) throw error;
      seen = await readText(client, key, signal);
      const theirs = draft.putBeside(seen?.value ?? NOTHING);
      const answer = await ask(
        `Your text is in ${draft.path}, theirs in ${theirs}.\n[e]dit both files, [w]rite yours over theirs, or [s]top? `,
        signal,
      );
      if (!['e', 'w'].includes(answer)) throw error;
      paths = answer === 'e' ? [draft.path, theirs] : [];
    }
  }
}

async function edit(paths: readonly string[]): Promise<void> {
  const code = await runEditor(paths);
  if (code !== exitCodes.done)
    throw new EditorFailed(`the editor exited with code ${code}: nothing was written`);
}

async function write(
  client: Client,
  key: string,
  value: Uint8Array,
  seen: Seen,
  signal: AbortSignal,
): Promise<number> {
  const ttl =
    seen?.ttl == null ? null : Math.max(1, Math.ceil(seen.ttl - (performance.now() - seen.readAtMs)));
  const condition =
    seen === null ? ({ ifAbsent: true } as const) : { ifVersion: seen.version, flags: seen.flags };
  const put = async (writer: Client): Promise<number> =>
    (await writer.put(key, value, { signal, ...condition, ...(ttl !== null && { ttl }) })).version;
  const { keyBytesMax, valueBytesMax } = KvClient.partsOf(client).core;
  const stored = encodeUtf8(key);
  if (stored.length <= keyBytesMax && value.length <= valueBytesMax) return put(client);
  // A key or value that already exceeds its limit is exempt from that one.
  if (seen !== null && (value.length <= valueBytesMax || seen.value.length > valueBytesMax))
    return put(KvClient.bringingBack(client));
  const redisKey = redisKeyOf(stored);
  // SET would clear the flags.
  if (redisKey === null || (seen?.flags ?? 0) !== 0) return put(client);
  // Only the server knows the limits of a Redis string, and applies them to SET.
  const { send } = redisOf(
    client,
    signal,
    seen === null ? {} : { fence: { lock: key, token: seen.version } },
  );
  const set = ['SET', redisKey.name, textOf(value), seen === null ? 'NX' : 'KEEPTTL'];
  const [reply] = await call(send, redisKey.database, set).catch((error: unknown) => {
    if (!hasCode(error, 'FENCED')) throw error;
    return [null];
  });
  if (reply === null) throw new KvraftError('VERSION_MISMATCH', 'the key has another version');
  // Redis commands report no version.
  return (await client.get(key, { signal }))?.version ?? 0;
}

const isConflict = (error: unknown): error is KvraftError =>
  error instanceof KvraftError && ['VERSION_MISMATCH', 'EXISTS', 'NOT_FOUND'].includes(error.code);

/** Prompts and returns the first letter of the answer, or an empty string if the terminal has closed. */
async function ask(question: string, signal: AbortSignal): Promise<string> {
  const lines = createInterface({ input: process.stdin, output: process.stderr });
  try {
    const closed = new Promise<string>((resolve) => void lines.once('close', () => resolve('')));
    const answer = await Promise.race([lines.question(question, { signal }).catch(() => ''), closed]);
    return answer.trim().charAt(0).toLowerCase();
  } finally {
    lines.close();
  }
}

/** A temporary file that holds a value, in a private directory. */
class Draft {
  readonly path: string;

  private constructor(path: string) {
    this.path = path;
  }

  /** Names the file after the last segment of the key, such as `config.json`, so that editors detect the file type. */
  static async create(key: string, value: Uint8Array): Promise<Draft> {
    const end = key.slice(key.lastIndexOf('/') + 1).slice(-NAME_CHARS_MAX);
    const name = end.replaceAll(/[^\w.-]/g, '_').replace(/^\.+/, '');
    const path = join(
      await mkdtemp(join(temporaryDirectory(), 'kvraft-edit-')),
      name === '' ? 'value' : name,
    );
    replaceFile(path, value);
    return new Draft(path);
  }

  /**
   * Reads the edited value. Strips the trailing newline that editors add, unless the original value `before` had one.
   */
  async read(before: Uint8Array): Promise<Uint8Array> {
    const value = await readFile(this.path);
    if (before.at(-1) === NEWLINE || value.at(-1) !== NEWLINE) return value;
    return value.subarray(0, value.at(-2) === RETURN && before.at(-1) !== RETURN ? -2 : -1);
  }

  /** Writes a conflicting value next to the draft and returns its path. */
  putBeside(value: Uint8Array): string {
    const path = join(dirname(this.path), `theirs-${this.path.slice(dirname(this.path).length + 1)}`);
    replaceFile(path, value);
    return path;
  }

  remove(): Promise<void> {
    return rm(dirname(this.path), { recursive: true });
  }
}

/** Opens files in the user's editor and resolves with the editor's exit code. */
function runEditor(paths: readonly string[]): Promise<number> {
  const { VISUAL = '', EDITOR = '' } = process.env;
  const isWindows = process.platform === 'win32';
  const editor = [VISUAL, EDITOR].find((command) => command !== '') ?? (isWindows ? 'notepad' : 'vi');
  const options = { stdio: 'inherit', env: foreignEnvironment() } as const;
  // As in git, the variable may include options, but the shell must not interpret the paths.
  const child = isWindows
    ? spawn(`${editor} ${paths.map((path) => `"${path}"`).join(' ')}`, { ...options, shell: true })
    : spawn('sh', ['-c', `${editor} "$@"`, editor, ...paths], options);
  return new Promise((resolve, reject) => {
    child.on('error', reject);
    child.on('exit', (code) => resolve(code ?? 1));
  });
}
