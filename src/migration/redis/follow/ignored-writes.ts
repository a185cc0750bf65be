import { databasePrefix } from '../../../api/redis/request.ts';
import { encodeUtf8 } from '../../../base/byte-strings.ts';
import { matchesGlob } from '../../../base/glob.ts';
import { namedKeys } from '../../../state/redis/table.ts';
import type { Write } from './translate.ts';

/** The keys of `--ignore-writes`. They are copied, but their changes do not prevent the switch. */
export class IgnoredWrites {
  readonly #patterns: readonly string[];

  constructor(patterns: readonly string[] = []) {
    this.#patterns = patterns.map(encodeUtf8);
  }

  get isEmpty(): boolean {
    return this.#patterns.length === 0;
  }

  hasKey(name: string): boolean {
    return this.#patterns.some((pattern) => matchesGlob(pattern, name));
  }

  hasWrite({ database, args }: Write): boolean {
    const keys = [...namedKeys({ database, resp: 2, commands: [args] })];
    return (
      keys.length > 0 && keys.every(({ key }) => this.hasKey(key.slice(databasePrefix(database).length)))
    );
  }
}
