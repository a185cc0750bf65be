/** Assembles the status and the metrics of a server from its subsystems. */
import { PrometheusText } from '../metrics/prometheus-text.ts';
import type { Principal } from '../service/access/principal.ts';
import type { Responses } from './facts.ts';
import type { MemberRow, MonitorStatus, ReplicationFields } from './member-status.ts';
import type { ServerParts } from './parts.ts';
import { only, type Field, type Subsystem } from './subsystem.ts';
import * as access from './subsystems/access.ts';
import type { AccessFields } from './subsystems/access.ts';
import * as backup from './subsystems/backup.ts';
import type { BackupFields } from './subsystems/backup.ts';
import * as clock from './subsystems/clock.ts';
import type { ClockFields } from './subsystems/clock.ts';
import * as clones from './subsystems/clones.ts';
import type { CloneFields } from './subsystems/clones.ts';
import * as configuration from './subsystems/configuration.ts';
import type { ConfigurationFields } from './subsystems/configuration.ts';
import * as exposure from './subsystems/exposure.ts';
import type { ExposureFields } from './subsystems/exposure.ts';
import * as health from './subsystems/health.ts';
import type { HealthFields } from './subsystems/health.ts';
import * as integrity from './subsystems/integrity.ts';
import type { IntegrityFields } from './subsystems/integrity.ts';
import * as legacy from './subsystems/legacy.ts';
import type { LegacyFields } from './subsystems/legacy.ts';
import * as memory from './subsystems/memory.ts';
import type { MemoryFields } from './subsystems/memory.ts';
import * as ownProcess from './subsystems/process.ts';
import type { ProcessFields } from './subsystems/process.ts';
import * as quotas from './subsystems/quotas.ts';
import type { QuotaFields } from './subsystems/quotas.ts';
import * as redis from './subsystems/redis.ts';
import type { RedisFields } from './subsystems/redis.ts';
import * as replication from './subsystems/replication.ts';
import * as requests from './subsystems/requests.ts';
import type { RequestFields } from './subsystems/requests.ts';
import * as resources from './subsystems/resources.ts';
import type { ResourceFields } from './subsystems/resources.ts';
import * as space from './subsystems/space.ts';
import type { SpaceFields } from './subsystems/space.ts';
import * as store from './subsystems/store.ts';
import type { StoreFields } from './subsystems/store.ts';
import * as tasks from './subsystems/tasks.ts';
import type { TaskFields } from './subsystems/tasks.ts';
import * as tls from './subsystems/tls.ts';
import type { TlsFields } from './subsystems/tls.ts';
import * as upgrade from './subsystems/upgrade.ts';
import type { UpgradeFields } from './subsystems/upgrade.ts';

/** The status that a server reports. Indexes refer to log entries, and ids are those in the configuration. */
export interface ServerStatus
  extends
    ReplicationFields,
    HealthFields,
    ResourceFields,
    MemoryFields,
    RequestFields,
    SpaceFields,
    UpgradeFields,
    StoreFields,
    IntegrityFields,
    CloneFields,
    RedisFields,
    ClockFields,
    BackupFields,
    QuotaFields,
    ConfigurationFields,
    TlsFields,
    AccessFields,
    LegacyFields,
    ExposureFields,
    TaskFields,
    ProcessFields {}

/** In the order of the status and the metrics. */
export const SUBSYSTEMS = [
  replication,
  health,
  resources,
  memory,
  requests,
  space,
  upgrade,
  store,
  integrity,
  clones,
  redis,
  clock,
  backup,
  quotas,
  configuration,
  tls,
  access,
  legacy,
  exposure,
  tasks,
  ownProcess,
] satisfies Subsystem<ServerStatus>[];

export type StatusRow<Status = ServerStatus> = MemberRow<Status>;

export type Observation = Responses<ServerStatus>;

const FIELDS = new Map(SUBSYSTEMS.flatMap(({ fields }) => Object.entries<Field<unknown>>(fields)));

/** Reads only the fields with these `names`, or all. */
export function statusOf<Name extends keyof ServerStatus>(
  parts: ServerParts,
  names?: readonly Name[],
): Pick<ServerStatus, Name> {
  const current = parts.replica.status(names?.some((name) => name === 'stateHash'));
  const status: Record<string, unknown> = {};
  for (const name of names ?? FIELDS.keys()) {
    const value = FIELDS.get(name)?.read(parts, current);
    if (value !== undefined) status[name] = value;
  }
  return status as Pick<ServerStatus, Name>;
}

export type Viewer = Pick<Principal, 'enforcedPermissions'>;

/** A user who is not an administrator gets only what the rows allow, and so no field that only a later version knows. */
export function visibleStatus<Status extends Partial<ServerStatus>>(
  status: Status,
  { enforcedPermissions: permissions }: Viewer,
): Status {
  if (permissions === null || permissions.mayAll('manage')) return status;
  const visible: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(status)) {
    const seen = FIELDS.get(name)?.othersSee?.(value, permissions);
    if (seen !== undefined) visible[name] = seen;
  }
  return visible as Status;
}

export function visibleMonitor(
  status: MonitorStatus,
  { enforcedPermissions: permissions }: Viewer,
): MonitorStatus {
  if (permissions === null || permissions.mayAll('manage')) return status;
  return {
    ...only(status, 'id', 'role', 'term', 'leaderId', 'commitIndex', 'clusterId', 'members', 'waiting'),
    ...only(status, 'view', 'primary', 'backup', 'acknowledged', 'inSync', 'verdict', 'clones'),
    ...only(status, 'pid', 'uptimeMs', 'program', 'release', 'upgrade', 'tls'),
    failures: tasks.withoutCauses(status.failures),
  };
}

/** The Prometheus metrics of a server, read on demand. `principal` is null for a client with invalid credentials. */
export function metricsOf(parts: ServerParts, principal: Principal | null): string {
  const to = new PrometheusText();
  // Summaries can name keys and users. Without them, a scraper without permissions can see every problem.
  to.flags(
    'kvraft_problem',
    'The problems of the whole cluster that kvraft status lists, as seen by this server.',
    parts.diagnostics.problems
      .read()
      .flatMap(({ code, severity, servers }) =>
        (servers.length === 0 ? [''] : servers.map(String)).map((server) => ({ code, severity, server })),
      ),
  );
  for (const { metrics } of SUBSYSTEMS as Subsystem<ServerStatus>[]) metrics?.(to, parts, principal);
  return to.text;
}
