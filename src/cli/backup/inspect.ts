/** The subcommands of `kvraft backup` that read backups. */
import { bytesOf, decodeUtf8 } from '../../base/byte-strings.ts';
import { counted } from '../../base/counted.ts';
import { lineText } from '../../base/escape.ts';
import { KvraftError } from '../../common/errors.ts';
import { unixTimeAdvice } from '../../common/input/clock-time.ts';
import { createReporter } from '../program/reporter.ts';
import { endBy, onSignals, STOP_SIGNALS } from '../terminal/signals.ts';
import { tableOf } from '../terminal/table.ts';
import { Archive } from '../../backup/archive/archive.ts';
import type { Deletion } from '../../backup/archive/deletions.ts';
import type { Point } from '../../backup/archive/selection.ts';
import { timeText, type Period } from '../../backup/archive/timelines.ts';
import { ownerOf } from '../../backup/catalog.ts';
import { bytesText, describeBackup } from './describe.ts';
import { loadIdentities } from '../../backup/encryption.ts';
import { withSource } from '../../backup/source.ts';
import { isDirectory, isUrl, openStorage } from '../../backup/storage/location.ts';
import { verifyBackup } from '../../backup/verify.ts';

export interface InspectOptions {
  readonly identity?: readonly string[];
  readonly since?: Point;
  readonly fromCluster?: string;
  readonly quiet?: true;
  readonly json?: true;
}

/** Lets `work` remove its temporary files, which hold decrypted data, before a signal ends the process. */
async function interruptibly<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const interrupted = new AbortController();
  const stopListening = onSignals(STOP_SIGNALS, (signal) => {
    stopListening();
    interrupted.abort(signal);
  });
  try {
    return await work(interrupted.signal);
  } finally {
    stopListening();
    if (interrupted.signal.aborted) endBy(interrupted.signal.reason as NodeJS.Signals);
  }
}

export async function verify(file: string, options: InspectOptions): Promise<void> {
  const read = (signal?: AbortSignal) =>
    withSource(
      file,
      { ...options, verify: true, reporter: createReporter(options), ...(signal && { signal }) },
      verifyBackup,
    );
  // A single file needs no cleanup, and reading a pipe cannot be cancelled.
  const found = await (isUrl(file) || isDirectory(file) ? interruptibly(read) : read());
  if (options.json)
    console.log(
      JSON.stringify({ ...found.head, ...found.totals, fileBytes: found.fileBytes, location: found.name }),
    );
  else if (!options.quiet) console.log(describeBackup(found));
}

export async function list(directory: string, { json, quiet }: InspectOptions): Promise<void> {
  const reporter = createReporter({ quiet });
  const { signal } = new AbortController();
  const storage = await openStorage(directory, signal);
  const archive = await Archive.open(storage, null, signal);
  const periods = archive.periods.map(describePeriod);
  const backups = archive.inventory.backups.map((backup) => ({
    location: storage.prefix + backup.name,
    takenAt: timeText(backup.takenAtMs),
    fileBytes: backup.bytes,
    empty: backup.isEmpty,
    clusterId: ownerOf(backup),
  }));
  const { lineage } = archive.inventory;
  const clusters = lineage.clusters.map((cluster) => ({
    clusterId: cluster.clusterId,
    since: timeText(cluster.sinceMs),
    until: timeText(cluster.last.timeMs),
    encrypted: cluster.last.isEncrypted,
    ancestors: [...cluster.ancestors],
    replacedBy: lineage.successorOf(cluster)?.clusterId ?? null,
  }));
  for (const { message } of archive.holes) reporter.warn(message);
  if (json) return console.log(JSON.stringify({ backups, periods, clusters }));
  printTable(
    ['TAKEN', 'SIZE', 'LOCATION'],
    backups.map(({ takenAt, fileBytes, location }) => [
      `${takenAt.slice(0, 19)}Z`,
      bytesText(fileBytes),
      location,
    ]),
  );
  printTable(
    ['RESTORABLE FROM', 'UNTIL', 'VERSIONS', 'SIZE', 'CLUSTER'],
    periods.map((each) => [
      each.from,
      each.until,
      `${each.firstVersion}-${each.lastVersion}`,
      bytesText(each.fileBytes),
      each.clusterId,
    ]),
  );
  printTable(
    ['CLUSTER', 'SINCE', 'UNTIL', 'ENCRYPTED', 'DATA FROM', 'REPLACED BY'],
    (clusters.length > 1 ? clusters : []).map((each) => [
      ...[each.clusterId, each.since, each.until, each.encrypted ? 'yes' : 'no'],
      ...[each.ancestors[0] ?? '-', each.replacedBy ?? '-'],
    ]),
  );
  if (lineage.heads().length > 1)
    reporter.info('several clusters use this location, so a restore needs --from-cluster');
  if (backups.length + periods.length === 0) reporter.info(`no backups in ${directory}`);
}

const describePeriod = ({ timeline: { clusterId, snapshots, segments }, start, end }: Period) => ({
  clusterId,
  from: timeText(start.timeMs),
  until: timeText(end.timeMs),
  firstVersion: start.version,
  lastVersion: end.version,
  fileBytes: [...snapshots, ...segments]
    .filter(({ index }) => index >= start.index && index <= end.index)
    .reduce((sum, { bytes }) => sum + bytes, 0),
});

export async function listDeletions(directory: string, options: InspectOptions): Promise<void> {
  const reporter = createReporter(options);
  const decrypter = await loadIdentities(options.identity);
  const found = await interruptibly(async (signal) => {
    const archive = await Archive.open(await openStorage(directory, signal), decrypter, signal);
    if (archive.periods.length === 0)
      throw new KvraftError('NOT_FOUND', `${directory} has no continuous backup`);
    for (const { message } of archive.holes) reporter.warn(message);
    return archive.deletions(options.since, {
      fromCluster: options.fromCluster,
      reporter,
      ignoreStateHash: true,
    });
  });
  if (options.json) {
    const deletions = found.map(({ timeMs, version, user, command, prefix, isRange, keys, elements }) => ({
      ...{ timeBefore: timeText(timeMs - 1), versionBefore: version, user: user || null, command },
      ...{ prefix: decodeUtf8(prefix), keys: isRange ? null : keys, elements },
    }));
    return console.log(JSON.stringify({ deletions }));
  }
  printTable(
    ['TIME BEFORE', 'VERSION BEFORE', 'USER', 'COMMAND', 'DELETED', 'PREFIX'],
    found.map((each) => [
      timeText(each.timeMs - 1),
      String(each.version),
      each.user || '-',
      each.command,
      amountOf(each),
      lineText(bytesOf(each.prefix)),
    ]),
  );
  if (found.length === 0)
    reporter.info(
      `no flushes or mass deletions ${options.since ? `since then${options.since.by === 'version' ? unixTimeAdvice(options.since.value) : ''}` : 'in the last hour of the backup; use --since to search further'}`,
    );
}

function amountOf({ isRange, keys, elements }: Deletion): string {
  if (isRange) return 'a range';
  if (keys === 0) return counted(elements, 'element');
  return counted(keys, 'key') + (elements === 0 ? '' : `, ${counted(elements, 'element')}`);
}

function printTable(head: readonly string[], rows: readonly (readonly string[])[]): void {
  if (rows.length > 0) console.log(tableOf([head, ...rows], (column) => head[column] === 'SIZE').trimEnd());
}
