import type { RecordView } from './records.ts';
import type { KeyRange } from '../../api/transaction.ts';

export type ChangeType = 'put' | 'delete' | 'expire' | 'flush';

/** A change of one key, as watches receive it. */
export interface ChangeEvent {
  readonly version: number;
  /** Empty for a flush, which removes every key. */
  readonly key: string;
  readonly type: ChangeType;
  /** The key's new record; null if the key was removed. */
  readonly record: RecordView | null;
  /** Only if requested: the record that the change replaced or removed; null if there was none. */
  readonly previous?: RecordView | null;
  /** Only with `previous`: the version of the last change in the same transaction. */
  readonly transaction?: number;
  /** Only with `previous`: the removed key had already disappeared with an earlier `Announcement`. */
  readonly isAnnounced?: true;
}

/**
 * A change by which many keys disappeared at once. Their records are removed later, each by a change of its own. A watch reports
 * either the announcement, as a deletion of each key, or the removals.
 */
export interface Announcement extends Omit<ChangeEvent, 'type'> {
  readonly type: 'announcement';
  /** Contains all announced keys. If null, no keys are announced, and watches can only report their removals. */
  readonly range: KeyRange | null;
}

/** Every version belongs to exactly one of these. */
export type Change = ChangeEvent | Announcement;

/** In a list of changed keys, these stand for an announcement with and without a range. They sort after all real keys. */
export const ANY_KEY = '\u0100';
export const NO_KEY = '\u0101';
