/** The user's side of a restore that replaces data: the confirmation, and where the earlier data goes. */
import { lchownSync, statSync } from 'node:fs';
import { hostname } from 'node:os';
import { join, resolve } from 'node:path';
import { promised } from '../../backup/promised.ts';
import type { Restoring } from '../../backup/restore/context.ts';
import { NotStarted, type Replacement, type ReplaceRules } from '../../backup/restore/replace.ts';
import { takenAtOf } from '../../backup/restore/restore.ts';
import type { KeptCopy } from '../../backup/restore/status.ts';
import { isUrl } from '../../backup/storage/location.ts';
import { counted } from '../../base/counted.ts';
import { shellWord } from '../../base/shell-word.ts';
import { messageOf, type KvraftError } from '../../common/errors.ts';
import { imageLayout, volumeOf } from '../../operations/config/layout.ts';
import { refused } from '../../operations/refused.ts';
import { findConfig } from '../connection/contexts.ts';
import type { ServerOptions } from '../connection/servers.ts';
import { printNotice } from '../program/errors.ts';
import { confirm } from '../terminal/confirm.ts';
import { replacementLines } from './restore-report.ts';

export interface ReplacingOptions extends ServerOptions {
  readonly yes?: true;
  readonly startOver?: true;
  readonly keepIn?: string;
  readonly dryRun?: true;
  readonly quiet?: true;
  readonly identity?: readonly string[];
}

/** The options that the command for the way back repeats. */
const CONNECTION = ['servers', 'config', 'context', 'ca', 'cert', 'key'] as const;

export class Replacing implements ReplaceRules {
  readonly identity: ReplaceRules['identity'];
  /** The copy of the earlier data, once there is one, and the command that restores it. */
  kept: { readonly location: string; readonly command: string } | null = null;
  readonly #options: ReplacingOptions;
  readonly #signal: AbortSignal;

  constructor(options: ReplacingOptions, signal: AbortSignal) {
    this.identity = options.identity;
    this.#options = options;
    this.#signal = signal;
  }

  findKeepDirectory(): string {
    const { keepIn } = this.#options;
    if (keepIn !== undefined) return isUrl(keepIn) ? keepIn : resolve(keepIn);
    const volume = this.#findVolume();
    if (volume !== null) return join(volume, 'replaced');
    if (imageLayout(process.env) === null) return process.cwd();
    throw refused(
      'a copy of the current data would be lost with this container: add --keep-in with a mounted directory or s3://bucket/path/',
    );
  }

  /** The server's user must be able to write and to copy its whole volume, even if root has run the command. */
  onCreated(path: string): void {
    const volume = this.#options.keepIn === undefined ? this.#findVolume() : null;
    if (volume === null || process.getuid?.() !== 0) return;
    const { uid, gid } = statSync(volume);
    lchownSync(path, uid, gid);
  }

  #findVolume(): string | null {
    return volumeOf(findConfig(this.#options, process.env), process.env);
  }

  get startsOver(): boolean {
    return this.#options.startOver === true;
  }

  requireConfirmable(keys: number): void {
    const { yes, dryRun } = this.#options;
    if (yes || dryRun || process.stdin.isTTY) return;
    throw new NotStarted(
      'EXISTS',
      `nothing was changed: the cluster has ${counted(keys, 'key')}; to replace all its data, add --yes or run this command in a terminal. --dry-run shows the effect, and --prefix "" restores the keys alongside the existing ones`,
    );
  }

  async confirm(replacement: Replacement, restoring: Restoring): Promise<void> {
    const { yes, quiet, json } = this.#options;
    const { name, summary } = restoring.backup;
    const isAsking = !yes && process.stdin.isTTY;
    if (isAsking || !(quiet ?? json))
      console.error(replacementLines(replacement, name, takenAtOf(restoring), summary).join('\n'));
    this.requireConfirmable(replacement.current.keys);
    if (yes) return;
    await promised<void>(this.#signal, (done) => {
      confirm('restore', 'restore').then(
        (value) => done({ ok: true, value }),
        (error: KvraftError) => done({ ok: false, error }),
      );
    }).catch((error: unknown) => {
      throw new NotStarted(this.#signal.aborted ? 'ABORTED' : 'EXISTS', messageOf(error));
    });
  }

  onKept({ location, host }: KeptCopy): void {
    const options = this.#options;
    const words = [
      ...['kvraft', 'restore', location],
      ...CONNECTION.flatMap((name) => (options[name] === undefined ? [] : [`--${name}`, options[name]])),
      ...(location.endsWith('.age') ? (options.identity ?? []).flatMap((file) => ['--identity', file]) : []),
      ...(options.keepIn === undefined ? [] : ['--keep-in', options.keepIn]),
      ...(options.yes ? ['--yes'] : []),
    ];
    const command = words.map(shellWord).join(' ');
    const where = host === hostname() || isUrl(location) ? '' : ` on ${host}`;
    this.kept = { location, command };
    printNotice(`the earlier data is kept${where}; to bring it back, run: ${command}`, options);
  }
}
