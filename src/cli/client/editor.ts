import { spawn } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { foreignEnvironment } from '../node-flags.ts';

const NAME_CHARS_MAX = 100;
const NEWLINE = 0x0a;

/** A temporary file that holds a value, in a private directory. */
export class Draft {
  readonly path: string;

  private constructor(path: string) {
    this.path = path;
  }

  /** Names the file after the last segment of the key, such as `config.json`, so that editors detect the file type. */
  static async create(key: string, value: Uint8Array): Promise<Draft> {
    const end = key.slice(key.lastIndexOf('/') + 1).slice(-NAME_CHARS_MAX);
    const name = end.replaceAll(/[^\w.-]/g, '_').replace(/^\.+/, '');
    const path = join(await mkdtemp(join(tmpdir(), 'kvraft-edit-')), name === '' ? 'value' : name);
    await writeFile(path, value);
    return new Draft(path);
  }

  /**
   * Reads the edited value. Strips the trailing newline that editors add, unless the original value `before` had one.
   */
  async read(before: Uint8Array): Promise<Uint8Array> {
    const value = await readFile(this.path);
    return before.at(-1) !== NEWLINE && value.at(-1) === NEWLINE ? value.subarray(0, -1) : value;
  }

  /** Writes a conflicting value next to the draft and returns its path. */
  async putBeside(value: Uint8Array): Promise<string> {
    const path = join(dirname(this.path), `theirs-${this.path.slice(dirname(this.path).length + 1)}`);
    await writeFile(path, value);
    return path;
  }

  remove(): Promise<void> {
    return rm(dirname(this.path), { recursive: true });
  }
}

/** Opens files in the user's editor and resolves with the editor's exit code. */
export function runEditor(paths: readonly string[]): Promise<number> {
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
