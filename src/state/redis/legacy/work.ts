/**
 * The work accounting of release 3, with which its logs must replay. Its limits are fixed. A request is not charged for the keys and
 * pages that earlier requests of its batch have decoded, for the scripts that earlier ones of its entry have compiled, or for a SET on
 * the fast path. Its seed depends on those charges.
 */
import { RELEASE_3_LIMITS } from '../../cluster/settings.ts';
import { type Aborted, LimitExceeded } from '../aborted.ts';
import { costOfBytes, COST, costOfPage, type UsedPage, Work } from '../work.ts';

export class Release3Work extends Work {
  override readonly ignoresCaches = false;

  override beginEntry(index: number): void {
    super.beginEntry(index);
    this.scripts.clear();
  }

  override begin(): void {
    super.begin(RELEASE_3_LIMITS, []);
  }

  override end(): number {
    const before = this.entryUsed;
    const spentMs = super.end();
    this.entryUsed = before + this.used + COST.command;
    return spentMs;
  }

  override seed(stampMs: number, version: number): number {
    return (stampMs % 2 ** 21) * 2 ** 32 + ((version * 65_599 + this.entryUsed) % 2 ** 32);
  }

  /** Pages stay used until the end of the batch, so this one has just been read. */
  override usePage({ entries, readBytes }: UsedPage): void {
    this.charge(costOfPage(entries, readBytes));
  }

  override examineSlots(_examined: number, all: number): void {
    this.charge(COST.slot * all);
  }

  override compiled(): void {}

  override removing<T>(run: () => T): T {
    return run();
  }

  /** Only the finished reply is checked. */
  override collect(): void {}

  override describe(reason: Aborted): string {
    if (!(reason instanceof LimitExceeded)) return reason.message;
    if (reason.setting === 'redisScriptBytesMax')
      return 'ERR the script exceeds the memory limit, so the request was not executed';
    if (reason.setting === 'redisReplyBytesMax')
      return `ERR the reply exceeds the limit of ${RELEASE_3_LIMITS.redisReplyBytesMax} bytes, so the request was not executed`;
    return `ERR the request exceeds the work limit of ${this.budget} units and was not executed: split it into smaller ones`;
  }

  override passHidden(record: Uint8Array): void {
    this.charge(COST.key + this.costOfUnusedValue(record));
  }

  override costOfUnusedValue(record: Uint8Array | undefined): number {
    return costOfBytes(record?.length ?? 0) >>> 3;
  }
}
