/** Runs `kvraft export --format rdb`. */
import type { Command } from 'commander';
import { VERSION } from '../../api/redis/rdb/format.ts';
import { databasePrefixes, DATABASES_MAX } from '../../api/redis/request.ts';
import { isDirectoryLocation } from '../../backup/storage/location.ts';
import { fileTargetOf } from '../../backup/target.ts';
import { encodeUtf8 } from '../../base/byte-strings.ts';
import { counted } from '../../base/counted.ts';
import { invalid } from '../../common/errors.ts';
import { connectorOf } from '../connection/connector.ts';
import { warnOfImport } from '../backup/import-warning.ts';
import { createReporter } from '../program/reporter.ts';
import type { ClientSession } from '../connection/session.ts';
import { exportRdb, type RdbExportOptions } from '../../migration/rdb/export-rdb.ts';

interface RdbExportFlags extends RdbExportOptions {
  readonly prefix?: string;
  readonly resume?: true;
  readonly quiet?: true;
}

const OLDEST_REDIS: Readonly<Record<number, string>> = {
  [VERSION.streams]: '5.0',
  [VERSION.streamCounters]: '7.0',
  [VERSION.activeTimes]: '7.2',
};

export function runRdbExport(
  session: ClientSession,
  command: Command,
  file: string,
  options: RdbExportFlags,
): Promise<void> {
  const prefix = encodeUtf8(options.prefix ?? '');
  const fault = faultOf(file, prefix, options);
  if (fault !== null) throw invalid(fault);
  return session.run(command, async (client, signal) => {
    const target = await fileTargetOf(file, null, session, signal);
    if (!options.stale) await warnOfImport(client, command, signal);
    const reporter = createReporter({ quiet: options.quiet });
    const request = { client, connector: connectorOf(command), signal, reporter, prefix, options };
    const { keys, version, location } = await exportRdb(target, request);
    const format = `RDB version ${version}, introduced by Redis ${OLDEST_REDIS[version]}`;
    reporter.info(
      `exported ${counted(keys, 'Redis key')}${file === '-' ? '' : ` to ${location}`} (${format})`,
    );
  });
}

function faultOf(file: string, prefix: string, { resume }: RdbExportFlags): string | null {
  if (resume) return '--resume does not apply to --format rdb, which writes one consistent state';
  if (file === '-' && process.stdout.isTTY)
    return 'an RDB file is binary: specify a file, or redirect standard output';
  if (isDirectoryLocation(file)) return `${file} is a directory: add a file name, such as dump.rdb`;
  const canMatch = databasePrefixes(DATABASES_MAX).some(
    (own) => own.startsWith(prefix) || prefix.startsWith(own),
  );
  return canMatch
    ? null
    : 'an RDB file holds only Redis keys, so --prefix needs --db, or must start with a database, such as redis/0/';
}
