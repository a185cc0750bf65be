/**
 * Redis logs SORT as a command. With BY and ALPHA, ties keep the order of the source, and that of a sorted set or a large set differs in
 * each process. Redis's own replay can therefore store another list, on which a later command fails. It then skips that command.
 */
import { call, type ReplyError, type Send } from '../../api/collections/commands.ts';
import { copyText } from '../../api/redis/encoding.ts';
import { bytesOf } from '../../base/byte-strings.ts';
import { keysOf, rightOf } from '../../state/redis/command.ts';
import { rowOf } from '../../state/redis/table.ts';
import { KeyNames } from '../key-names.ts';
import { indexOfWord, wordOf, type Write } from '../redis/follow/translate.ts';

/** The errors that depend on the elements of a list, or on whether any remain. */
const LIST_ERRORS = /^(WRONGTYPE|ERR (no such key|index out of range|One or more scores))/;

export const isSortWithTies = (args: readonly string[]): boolean =>
  wordOf(args[0]) === 'sort' && ['by', 'alpha'].every((word) => indexOfWord(args, word, 2) !== -1);

/** Tracks the lists whose order Redis leaves open, and the keys that are derived from them. */
export class OpenOrders {
  /** The commands that have failed on these keys. */
  readonly skipped = new KeyNames();
  /** Without their databases, so that they follow MOVE and SWAPDB. */
  readonly #names = new Set<string>();
  readonly #dependent = new WeakSet<Write>();

  /** Call this for a command that passes `isSortWithTies`, when all earlier ones have been applied. */
  async addSort({ database, args }: Write, read: Send): Promise<void> {
    const [type] = await call(read, database, ['TYPE', args[1] ?? '']);
    if (type === 'set' || type === 'zset') this.#addWritten(args);
  }

  /** Call this for each command, in order. */
  add(write: Write, names: readonly string[]): void {
    if (this.#names.size === 0 || !names.some((name) => this.#names.has(name))) return;
    this.#dependent.add(write);
    if (['del', 'unlink'].includes(wordOf(write.args[0]))) for (const name of names) this.#names.delete(name);
    else this.#addWritten(write.args);
  }

  /** Records the command as skipped and returns true, if Redis's replay could have the same failure. */
  skips(write: Write, { message }: ReplyError): boolean {
    if (!this.#dependent.has(write) || !LIST_ERRORS.test(message)) return false;
    this.skipped.add(bytesOf(write.args.slice(0, 2).join(' ')));
    return true;
  }

  #addWritten(args: readonly string[]): void {
    const command = rowOf(args);
    if (command === undefined) return;
    for (const [at, name] of keysOf(command, args).entries())
      if (rightOf(command, at) === 'write') this.#names.add(copyText(name));
  }
}
