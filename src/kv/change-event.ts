import type { RecordView } from './records.ts';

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
}
