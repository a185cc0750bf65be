import { limits } from '../../common/limits.ts';
import type { EngineName } from '../../replication/replica/members/identity.ts';
import { VIEW_SERVER_IDS_FROM } from '../../replication/replica/members/view-server-ids.ts';
import type { PrimaryBackupTimings } from '../../replication/replica/open/open-primary-backup.ts';
import { defaultPrimaryBackupTimings } from '../../replication/replica/options.ts';
import { parseHost, type HostEntry, type HostConfig } from './bind.ts';
import type { ConfigFields, TopFields } from './fields.ts';
import { PORT_MAX } from './listeners.ts';

/** One monitor of the view service. */
export interface MonitorConfig extends HostConfig {
  readonly id: number;
  /** Servers, the other monitors and `kvraft status` connect here. */
  readonly port: number;
}

/** The settings of the replication engine. */
export interface EngineConfig {
  readonly engine: EngineName;
  /** The monitors of the view service. Empty for the Raft engine. */
  readonly monitors: readonly MonitorConfig[];
  readonly timings: PrimaryBackupTimings;
}

const ENGINES: readonly EngineName[] = ['raft', 'primary-backup'];
const MONITOR_ID_MAX = 999;

/** A monitor's id in the transport, where servers and monitors share one id space. */
export const monitorNode = (id: number): number => VIEW_SERVER_IDS_FROM + id;

type MonitorEntry = Omit<MonitorConfig, 'bind'> & HostEntry;

/** Reads the engine settings. `bind` is the cluster-wide default. */
export function parseEngine(
  top: TopFields,
  bind: string,
): Omit<EngineConfig, 'monitors'> & { readonly monitors: readonly MonitorEntry[] } {
  const engine = top.choice('engine', ENGINES, 'raft');
  const monitors = top.list('monitors', 0, limits.serversMax).map((fields) => parseMonitor(fields, bind));
  const timings = {
    pingIntervalMs: top.milliseconds(
      'pingIntervalMs',
      10,
      60_000,
      defaultPrimaryBackupTimings.pingIntervalMs,
    ),
    deadPings: top.integer('deadPings', 2, 1_000, defaultPrimaryBackupTimings.deadPings),
  };
  if (engine === 'raft' && monitors.length > 0)
    throw top.fault('monitors', 'only the primary-backup engine uses monitors');
  if (engine === 'primary-backup' && monitors.length === 0)
    throw top.fault(
      'monitors',
      'required setting is missing: the primary-backup engine needs at least one monitor, preferably three',
    );
  for (const [at, { id }] of monitors.entries()) {
    const twin = monitors.findIndex((other) => other.id === id);
    if (twin < at) throw top.fault(`monitors[${at}].Id`, `${id} is already the Id of monitors[${twin}]`);
  }
  return { engine, monitors, timings };
}

function parseMonitor(fields: ConfigFields, bind: string): MonitorEntry {
  const monitor = {
    id: fields.integer('Id', 0, MONITOR_ID_MAX),
    ...parseHost(fields, bind),
    port: fields.integer('Port', 1, PORT_MAX),
  };
  fields.done();
  return monitor;
}
