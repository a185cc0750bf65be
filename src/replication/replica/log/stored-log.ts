import { damageOfRead } from '../../../common/damage.ts';
import { messageOf, type KvraftError } from '../../../common/errors.ts';
import type { FailureLog } from '../../../common/failure-log.ts';
import type { LogStorage } from '../../raft/raft-log.ts';
import type { Entry } from '../../raft/types.ts';
import type { Wal } from '../../../storage/wal/wal-types.ts';

/** Lets the core read entries back from the log on disk. A failed read is reported, because the core cannot handle an exception. */
export class StoredLog implements LogStorage {
  /** Called if an entry from `firstIndex` to `lastIndex` is damaged. */
  onDamage: (error: KvraftError, firstIndex: number, lastIndex: number) => void = () => undefined;
  readonly #entries: Wal['entries'];
  readonly #failures: FailureLog;

  constructor(wal: Pick<Wal, 'entries'>, failures: FailureLog) {
    this.#failures = failures;
    this.#entries = wal.entries;
  }

  termAt(index: number): number | undefined {
    return this.#entries.termAt(index);
  }

  read(from: number, to: number, bytesMax: number): Entry[] {
    const entries: Entry[] = [];
    let bytes = 0;
    try {
      for (const entry of this.#entries.read(from, to)) {
        bytes += entry.data.length;
        if (bytes > bytesMax && entries.length > 0) break;
        entries.push(entry);
        // Do not read a large entry that probably does not fit.
        if (bytes + entry.data.length > bytesMax) break;
      }
    } catch (error) {
      const damage = damageOfRead(error);
      if (damage === null)
        this.#failures.failed('log-read', 'cannot read the log', { error: messageOf(error) });
      else this.onDamage(damage, from + entries.length, to - 1);
    }
    return entries;
  }
}
