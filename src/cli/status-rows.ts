import type { ClusterKeys } from '../net/tcp-sockets.ts';
import { monitorAddress, serverAddress } from '../server/addresses.ts';
import { askAt, statusRow } from '../server/admin/client.ts';
import type { Members } from '../server/description.ts';
import type { KnownAddress, MonitorStatus, StatusRow } from '../server/status.ts';

export type { StatusRow };
export type MonitorRow = StatusRow<MonitorStatus>;

export const askStatus = (servers: Members['servers'], keys: ClusterKeys): Promise<StatusRow[]> =>
  Promise.all(servers.map((server) => statusRow(server.id, askAt(serverAddress(server, keys)))));

export const askMonitors = (monitors: Members['monitors'], keys: ClusterKeys): Promise<MonitorRow[]> =>
  Promise.all(
    monitors.map((monitor) => statusRow<MonitorStatus>(monitor.id, askAt(monitorAddress(monitor, keys)))),
  );

/** Where the servers are, as the one knows that has committed the most; nothing where none says it. */
export function placesOf(rows: readonly StatusRow[]): readonly KnownAddress[] {
  const told = rows.flatMap((row) => (row.up && row.places !== undefined ? [row] : []));
  return told.toSorted((a, b) => b.commitIndex - a.commitIndex)[0]?.places ?? [];
}

/** The same as commands need it; nothing while each server goes by its configuration: then that of the command holds, too. */
export const replicatedServers = (rows: readonly StatusRow[]): Members['servers'] =>
  rows.some((row) => row.up && row.arePlacesReplicated === true)
    ? placesOf(rows).flatMap(({ id, at }) =>
        at === null ? [] : [{ id, hostname: at.host, logPort: at.logPort }],
      )
    : [];

/** The server that leads, as itself says: others may not have noticed its end yet. */
export const leaderOf = (rows: readonly StatusRow[]): StatusRow | undefined =>
  rows.find((row) => row.up && row.leaderId === row.id);
