/** Counts the undelivered entries of consumer groups, so that a server wakes only the blocked consumers that have one to read. */
import { Malformed } from '../../api/redis/encoding.ts';
import type { PageStore } from '../pages/pages.ts';
import { openCollection } from './saved-pages.ts';
import { nextId } from './stream-id.ts';
import { Stream } from './stream.ts';

/**
 * Returns the number of entries that a group has yet to deliver. That is Infinity if the group does not exist or the stream is
 * damaged, because its consumers must then get an error. The function is valid until the state changes.
 */
export type Backlogs = (group: string) => number;

export function backlogsOf(pages: PageStore, record: Uint8Array): Backlogs {
  let stream: Stream | undefined;
  return (name) => {
    try {
      stream ??= new Stream(openCollection('stream', pages, record));
      const group = stream.group(name);
      if (group === undefined) return Infinity;
      // The lag would not do: it is unknown after XDEL, and a client can set the counters that it is computed from.
      return group.lastId >= stream.lastId ? 0 : stream.length - stream.countBelow(nextId(group.lastId));
    } catch (error) {
      if (error instanceof Malformed || error instanceof TypeError) return Infinity;
      throw error;
    }
  };
}
