import { RdbReader } from '../../../api/redis/rdb/file-reader.ts';
import type { RdbItem } from '../../../api/redis/rdb/items.ts';
import { counted } from '../../../base/counted.ts';
import { KvraftError } from '../../../common/errors.ts';
import { KeyLoader } from '../../rdb/key-loader.ts';
import { Losses } from '../../rdb/losses.ts';
import type { LiveEnds } from './ends.ts';
import type { ReplicationLink } from './replication-link.ts';

/** Writes the keys of an RDB file, even expired ones. Returns the database that the stream after it has selected. */
export async function loadSnapshot(
  link: Pick<ReplicationLink, 'snapshot' | 'fault'>,
  { target, chosen, reporter }: LiveEnds,
): Promise<number> {
  const [reader, losses, progress] = [new RdbReader(), new Losses(), reporter.progress('copying', 'bytes')];
  const file = link.snapshot;
  const bytes = file.unreadBytes;
  let reported: string | null = null;
  await using loader = new KeyLoader(target.write);
  let database = 0;
  // Functions and the global data of modules belong to no database. The survey reports their use.
  const isChosen = (item: RdbItem): boolean =>
    item.kind === 'aux' || (item.database !== null && (chosen?.includes(item.database) ?? true));
  try {
    for await (const chunk of file) {
      const items = reader.push(chunk).filter(isChosen);
      for (const item of items) {
        if (item.kind === 'loss') losses.add(item);
        else if (item.kind === 'aux' && item.name === 'repl-stream-db')
          database = Math.max(0, Number(item.value));
      }
      // After a loss, the rest is read only to report all losses at once.
      if (losses.lines().length === 0) await loader.add(items);
      progress.update(bytes - file.unreadBytes, bytes);
      if (link.fault !== null && link.fault !== reported)
        reporter.warn(`new changes are not being received: ${(reported = link.fault)}`);
    }
    reader.end();
    await loader.finish();
  } finally {
    progress.end();
  }
  if (losses.lines().length > 0) throw new KvraftError('ABORTED', `cannot copy ${losses.lines().join('; ')}`);
  reporter.notice(`copied ${counted(loader.keys, 'key')}`);
  return database;
}
