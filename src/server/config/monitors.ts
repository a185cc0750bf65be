import { limits } from '../../common/limits.ts';
import type { EngineName } from '../../replication/replica/members/identity.ts';
import { VIEW_SERVER_IDS_FROM } from '../../replication/replica/members/view-server-ids.ts';
import { parseHost, type HostEntry, type HostConfig } from './bind.ts';
import type { ConfigFields } from './fields.ts';
import { PORT_MAX } from './listeners.ts';

/** One monitor of the view service. */
export interface MonitorConfig extends HostConfig {
  readonly id: number;
  /** Servers, the other monitors and `kvraft status` connect here. */
  readonly port: number;
}

const MONITOR_ID_MAX = 999;

/** A monitor's id in the transport, where servers and monitors share one id space. */
export const monitorNode = (id: number): number => VIEW_SERVER_IDS_FROM + id;

type MonitorEntry = Omit<MonitorConfig, 'bind'> & HostEntry;

/** Reads the monitors of the view service. `bind` is the cluster-wide default. */
export function parseMonitors(top: ConfigFields, engine: EngineName, bind: string): MonitorEntry[] {
  const monitors = top.list('monitors', 0, limits.serversMax).map((fields) => parseMonitor(fields, bind));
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
  return monitors;
}

function parseMonitor(fields: ConfigFields, bind: string): MonitorEntry {
  const monitor = {
    id: fields.requiredInteger('Id', 0, MONITOR_ID_MAX),
    ...parseHost(fields, bind),
    port: fields.requiredInteger('Port', 1, PORT_MAX),
  };
  fields.done();
  return monitor;
}
