import { messageOf } from '../base/errors.ts';
import { askAdmin } from '../net/admin-client.ts';
import { isRefusedByMachine, type Address, type ClusterKeys } from '../net/tcp-sockets.ts';
import { monitorAddress, serverAddress } from '../server/addresses.ts';
import type { Members } from '../server/description.ts';
import type { KnownAddress, MonitorStatus, ServerStatus } from '../server/status.ts';

const TIMEOUT_MS = 2_000;

/** One that does not answer. */
interface DownRow {
  readonly id: number;
  readonly up: false;
  /** Why, where somebody listens all the same. */
  readonly reason?: string;
}

/** A server as `kvraft status --json` prints it. */
export type StatusRow = DownRow | ({ readonly up: true } & ServerStatus);

/** The same of a monitor of the view service. */
export type MonitorRow = DownRow | ({ readonly up: true } & MonitorStatus);

/** Asks every server of a configuration how it is. */
export function askStatus(servers: Members['servers'], keys: ClusterKeys): Promise<StatusRow[]> {
  return Promise.all(servers.map((server) => ask<ServerStatus>(server.id, serverAddress(server, keys))));
}

export function askMonitors(monitors: Members['monitors'], keys: ClusterKeys): Promise<MonitorRow[]> {
  return Promise.all(
    monitors.map((monitor) => ask<MonitorStatus>(monitor.id, monitorAddress(monitor, keys))),
  );
}

async function ask<Status extends object>(
  id: number,
  address: Address,
): Promise<DownRow | ({ readonly up: true } & Status)> {
  try {
    const status = (await askAdmin(
      { ...address, timeoutMs: TIMEOUT_MS },
      { ask: 'status' },
    )) as Status | null;
    if (status !== null) return { ...status, up: true };
  } catch (error) {
    const { cause } = error as Error;
    // A process that is gone is no riddle; one that cannot be talked with is.
    if (!(cause instanceof Error && isRefusedByMachine(cause)))
      return { id, up: false, reason: messageOf(error) };
  }
  return { id, up: false };
}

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
