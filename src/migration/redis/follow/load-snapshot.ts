import { RdbReader } from '../../../api/redis/rdb/file-reader.ts';
import type { RdbItem } from '../../../api/redis/rdb/items.ts';
import { counted } from '../../../base/counted.ts';
import { KvraftError } from '../../../common/errors.ts';
import { loadLibraries } from '../../libraries.ts';
import { SourceProgress } from '../../progress.ts';
import { KeyLoader } from '../../rdb/key-loader.ts';
import { Losses } from '../../rdb/losses.ts';
import type { Spool } from '../../spool.ts';
import type { LiveEnds } from './ends.ts';
import type { ReplicationLink } from './replication-link.ts';

/** The global data of modules belongs to no database. The survey reports its use. */
const isWanted = (item: RdbItem, { selection }: LiveEnds): boolean =>
  item.kind === 'library'
    ? selection.includesLibraries
    : item.kind === 'aux' || (item.database !== null && selection.wants(item.database));

/** Moves an RDB file from `received` to `checked`, and throws unless kvraft can hold all of its keys. */
export async function checkSnapshot(received: Spool, checked: Spool, ends: LiveEnds): Promise<void> {
  const [reader, losses, displaced] = [new RdbReader(), new Losses(), new Set<string>()];
  for await (const chunk of received) {
    ends.switchover.signal.throwIfAborted();
    for (const item of reader.push(chunk).filter((each) => isWanted(each, ends))) {
      if (item.kind === 'loss') losses.add(item);
      if (item.kind !== 'key') continue;
      const obstacle = ends.selection.obstacleTo(item.database);
      if (obstacle !== null) displaced.add(`database ${item.database}, because ${obstacle}`);
    }
    await checked.write(chunk);
  }
  reader.end();
  const lines = [...losses.lines(), ...displaced];
  if (lines.length > 0) throw new KvraftError('ABORTED', `cannot copy ${lines.join('; ')}`);
}

/** Writes the keys of a checked RDB file, even expired ones. Returns the database that the stream after it has selected. */
export async function loadSnapshot(
  file: Spool,
  link: Pick<ReplicationLink, 'fault'>,
  ends: LiveEnds,
): Promise<number> {
  const { keys, database } = await writeKeys(file, link, ends);
  ends.reporter.notice(`copied ${counted(keys, 'key')}`);
  return database;
}

async function writeKeys(
  file: Spool,
  link: Pick<ReplicationLink, 'fault'>,
  ends: LiveEnds,
): Promise<{ readonly keys: number; readonly database: number }> {
  const { target, reporter } = ends;
  const reader = new RdbReader();
  let reported: string | null = null;
  let database = 0;
  using progress = new SourceProgress(reporter, 'copying', 'bytes', file.unreadBytes);
  await using loader = new KeyLoader(target.write, progress);
  for await (const chunk of file) {
    progress.add(chunk.length);
    const items = reader.push(chunk).filter((item) => isWanted(item, ends));
    for (const item of items)
      if (item.kind === 'aux' && item.name === 'repl-stream-db') database = Math.max(0, Number(item.value));
    const libraries = items.filter((item) => item.kind === 'library');
    const lines = Losses.linesOf(await loadLibraries(target, libraries));
    if (lines.length > 0) throw new KvraftError('ABORTED', `cannot copy ${lines.join('; ')}`);
    await loader.add(items);
    if (link.fault !== null && link.fault !== reported)
      reporter.warn(`new changes are not being received: ${(reported = link.fault)}`);
  }
  reader.end();
  await loader.finish();
  return { keys: loader.keys, database };
}
