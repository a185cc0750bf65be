/**
 * Detects that restoring only the missing keys would strand the jobs of a queue. Job libraries keep IDs in lists, sorted sets or
 * streams, and the jobs and their counter in hashes and strings, all under one prefix such as `bull:`. If one kind comes back while
 * the other keeps newer values, jobs are in no list, or share their IDs with newer ones.
 */
import { redisKeyOf, type CollectionType } from '../collections/commands.ts';

/** How a key of the earlier state compares with the cluster. */
export type Finding = 'missing' | 'same' | 'changed';

export const isQueueType = (type: CollectionType | undefined): boolean =>
  type === 'list' || type === 'zset' || type === 'stream';

/** Takes keys, with one byte per character, in their order, so that it needs to remember only one prefix. */
export class QueueCheck {
  /** The first prefix whose keys would be mixed, and one of its newer keys. */
  mixed: { readonly prefix: string; readonly key: string } | null = null;
  /** The number of lists, sorted sets and streams with each finding. */
  readonly queues: Record<Finding, number> = { missing: 0, same: 0, changed: 0 };
  /** The first of those that has changed. */
  changedQueue: string | null = null;
  /** The names of those that are not missing. */
  readonly existingQueues = new Set<string>();
  #prefix = '';
  #seen: Partial<Record<`${Finding} ${'queue' | 'job'}`, string>> = {};

  add(key: string, type: CollectionType | undefined, finding: Finding): void {
    const isQueue = isQueueType(type);
    if (isQueue) this.queues[finding]++;
    if (isQueue && finding === 'changed') this.changedQueue ??= key;
    if (isQueue && finding !== 'missing') this.existingQueues.add(key);
    const prefix = key.slice(0, key.indexOf(':') + 1);
    if (type === 'set' || redisKeyOf(prefix) === null) return;
    if (prefix !== this.#prefix) [this.#prefix, this.#seen] = [prefix, {}];
    const seen = this.#seen;
    seen[`${finding} ${isQueue ? 'queue' : 'job'}`] ??= key;
    const newer =
      (seen['missing job'] && seen['changed queue']) ?? (seen['missing queue'] && seen['changed job']);
    if (newer !== undefined) this.mixed ??= { prefix, key: newer };
  }
}
