import type { MissingServer, ServerDisk } from '../../api/http/usage.ts';
import { bytesText } from '../../common/input/parse-bytes.ts';
import { tableOf } from '../terminal/table.ts';

/** One row for each disk, with a label. */
export const diskTable = (rows: readonly (readonly [label: string, disk: ServerDisk])[]): string =>
  tableOf(
    [
      ['SERVER', 'TOTAL', 'LIVE', 'HISTORY', 'LOG', 'GARBAGE', 'OTHER', 'FREE'],
      ...rows.map(([label, disk]) => [
        label,
        ...[disk.totalBytes, disk.liveBytes, disk.historyBytes, disk.logBytes].map(bytesText),
        ...[disk.garbageBytes, disk.otherBytes].map(bytesText),
        disk.freeBytes === null ? '?' : bytesText(disk.freeBytes),
      ]),
    ],
    (column) => column > 0,
  );

export const missingText = ({ server, why }: MissingServer): string => `Server ${server} ${why}.`;
