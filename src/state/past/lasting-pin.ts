import { KvraftError } from '../../common/errors.ts';
import type { KeyPin } from '../keys/pinned-keys.ts';
import { decodeRecord } from '../format/records.ts';
import { type HistoryParts, OldKeys } from './old-keys.ts';
import { type HistoryScope, scopeOf, scopeOfKey } from '../format/history-shares.ts';

/**
 * Wraps a pin so that it falls back to the history once it has ended. Reads are then slower, but keep working
 * until the pinned version is compacted.
 */
export function lastingPin(pin: KeyPin, parts: HistoryParts): KeyPin {
  const { history } = parts;
  const { epoch, present } = history;
  const old = new OldKeys(parts, present);
  const read = <T>(scope: HistoryScope, fromPin: () => T, fromHistory: () => T): T => {
    try {
      return fromPin();
    } catch (error) {
      const isKnown = history.epoch === epoch && history.oldestVersion(scope) <= present.version + 1;
      if (!isKnown || !(error instanceof KvraftError) || error.code !== 'SNAPSHOT_EXPIRED') throw error;
      return fromHistory();
    }
  };
  return {
    version: pin.version,
    get: (key) =>
      read(
        scopeOfKey(key),
        () => pin.get(key),
        () => {
          const record = old.visible(key);
          return record === undefined ? undefined : decodeRecord(record);
        },
      ),
    range: (query) =>
      read(
        scopeOf([query]),
        () => pin.range(query),
        () => old.range(query),
      ),
    end: (reason) => pin.end(reason),
  };
}
