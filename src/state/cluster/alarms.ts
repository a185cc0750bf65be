/** The alarms that etcd clients have activated, and the writes that they refuse. See docs/adr/0054-etcd-alarms.md. */
import type { Alarm, AlarmChange } from '../../api/access-change.ts';
import type { Op } from '../../api/ops.ts';
import type { OpStatus } from '../../api/replies.ts';
import { putsOf } from '../../api/transaction.ts';
import { limits } from '../../common/limits.ts';
import type { StateStorage } from '../../storage/store/store.ts';
import { MetadataEntry } from '../format/metadata.ts';
import type { StateHash } from '../format/state-hash.ts';

const NONE: readonly Alarm[] = [];

export class Alarms {
  readonly #stored: MetadataEntry<readonly Alarm[]>;

  constructor(storage: StateStorage, hash: StateHash) {
    this.#stored = new MetadataEntry(storage, hash, 'alarms');
  }

  /** In the order of their activation. */
  get active(): readonly Alarm[] {
    return this.#stored.value ?? NONE;
  }

  get isCorrupt(): boolean {
    return this.active.some(({ type }) => type === 'CORRUPT');
  }

  load(): void {
    this.#stored.load();
  }

  /** Returns `not-found` if the alarm to disarm is not active, and `too-large` if there are too many. */
  change({ type, member, on }: AlarmChange): OpStatus {
    const others = this.active.filter((alarm) => alarm.type !== type || alarm.member !== member);
    const isActive = others.length < this.active.length;
    if (on === isActive) return on ? 'ok' : 'not-found';
    if (others.length >= limits.alarmsMax) return 'too-large';
    this.#stored.value = on ? [...others, { type, member }] : others;
    return 'ok';
  }

  /** Whether an operation fails whatever it would change, as in etcd. `Txn.excess` judges the others by their writes. */
  refuses(op: Op): boolean {
    if (this.active.length === 0) return false;
    switch (op.op) {
      case 'set':
      case 'lease-grant':
      case 'lease-open':
        return true;
      case 'transaction':
        return this.isCorrupt || (op.transaction !== null && putsOf(op.transaction).length > 0);
      case 'delete':
      case 'flush':
      case 'lease-revoke':
        return this.isCorrupt;
      default:
        return false;
    }
  }
}
