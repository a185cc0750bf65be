/** Decides which servers an adopted cluster has, and what their configurations are. It changes nothing. */
import { isLoopback } from '../../base/loopback.ts';
import { limits } from '../../common/limits.ts';
import { portOf, type ServerEndpoints } from '../../replication/net/server-address.ts';
import type { ServerSurvey, Survey } from '../../server/admin/adoption-requests.ts';
import { serverAt, type NamedServer } from '../../server/config/configured-address.ts';
import type { LegacyAccessInput } from '../../server/config/input.ts';
import { loginProtocolsOf } from '../../server/config/legacy-access.ts';
import { DEFAULT_PORTS, FIRST_PORTS } from '../../server/config/plain-config.ts';
import { CONFIG_SETTINGS } from '../../server/config/settings.ts';
import type { NamedPorts } from '../../server/members/next-address.ts';
import type { Adoption } from '../install/adoption-file.ts';
import { refused } from '../refused.ts';
import { SECURE_SETTINGS, unitName } from './cluster-directory.ts';
import { checkReachable } from './hosts.ts';

export interface PlanOptions extends Pick<
  NamedPorts,
  'clientPort' | 'logPort' | 'httpPort' | 'etcdPort' | 'redisPort'
> {
  readonly legacyAddress?: readonly string[];
  readonly withoutSocket?: true;
}

export interface PlannedServer extends NamedServer {
  readonly settings: object;
  /** Null for a new server. */
  readonly adoption: Adoption | null;
}

export interface AdoptionPlan {
  readonly servers: readonly PlannedServer[];
  /** The CA of a cluster that already uses TLS, or null. Its servers keep their certificates. */
  readonly earlierCa: string | null;
  /** What the operator may not expect. */
  readonly notes: readonly string[];
}

const REDIS_TLS_FILES = { cert: 'redis.pem', key: 'redis.key', ca: 'redis-ca.pem' } as const;

function checkSurvey({ servers, isAnonymous }: Survey, { legacyAddress, withoutSocket }: PlanOptions): void {
  if (
    new Set(servers.map(({ tls }) => tls?.mode)).size > 1 ||
    (servers[0]?.tls?.mode ?? 'require') !== 'require'
  )
    throw refused('the cluster is switching TLS on or off: finish that first (docs/security.md#tls)');
  for (const { redis, isInContainer } of servers) {
    if (redis?.socket != null && withoutSocket !== true)
      throw refused(
        `a managed server has no Unix socket, but this one has ${redis.socket}: move its clients to the TCP port, and add --without-socket`,
      );
    if (isInContainer && isAnonymous && legacyAddress === undefined)
      throw refused(
        "the clients need no password, and the container's network will no longer protect them: name the address of the machine that they connect to with --legacy-address, or '*' for all",
      );
  }
}

const AS_ONE_SERVER = 'continue with the primary alone: see docs/redis-replicas.md#continue-with-one-server';

/** The servers that `replicaof` has joined are installed one at a time, so each must stay where the others reach it. */
function checkReplicas(servers: readonly ServerSurvey[], given: readonly string[]): void {
  for (const { id, host, replication, redis, isInContainer } of servers) {
    if (replication === undefined) continue;
    if (replication.usesTls)
      throw refused(
        `a managed server cannot connect to these servers, which use tls-replication: ${AS_ONE_SERVER}`,
      );
    if ((given.length > 0 || isInContainer) && !given.includes(host.toLowerCase()))
      throw refused(
        `the others reach server ${id} at ${host}. If that is the address of its machine, list it among the hosts. If it is that of a container, ${AS_ONE_SERVER}`,
      );
    if (replication.port !== redis?.port)
      throw refused(
        `server ${id} announces port ${replication.port}, but listens on ${redis?.port}: give it the same port, or ${AS_ONE_SERVER}`,
      );
  }
}

/** The host of each existing server, and then those of the new ones. */
function hostsOf(existing: readonly ServerSurvey[], given: readonly string[]): string[] {
  const kept = existing.map(({ host }) =>
    isLoopback(host) && !given.includes(host) ? (given[0] ?? host) : host,
  );
  const added = [...given];
  for (const [at, host] of kept.entries()) {
    const index = added.indexOf(host.toLowerCase());
    if (index >= 0) added.splice(index, 1);
    else if (given.length > 0 && !given.includes(host.toLowerCase()))
      throw refused(
        `server ${existing[at]?.id} runs at ${host}: list the hosts of all servers as the cluster knows them, and then the new ones`,
      );
  }
  const hosts = [...kept, ...added];
  if (hosts.length > limits.serversMax) throw refused(`a cluster has at most ${limits.serversMax} servers`);
  checkReachable(hosts);
  return hosts;
}

const nameOf = (client: string): string => client.replace(/:\d+$/, '');

/** The ports that clients and other servers know. Those that `kvraft redis-server` has chosen for itself are not among them. */
function knownPorts({ redis, clients, logPort }: ServerSurvey): Partial<Omit<ServerEndpoints, 'host'>> {
  if (redis === null) return { clients, logPort };
  return { clients: redis.port === 0 ? [] : [`redis:${redis.port}`] };
}

/** An existing server keeps its ports, and gets those that it lacks. A new one gets those of the first. */
function endpointsOf(
  existing: readonly ServerSurvey[],
  hosts: readonly string[],
  options: PlanOptions,
): ServerEndpoints[] {
  const used = new Set(
    existing.flatMap((server, at) => {
      const { clients = [], logPort } = knownPorts(server);
      return [logPort, server.redis?.tls?.port, ...clients.map(portOf)].map((port) => `${hosts[at]} ${port}`);
    }),
  );
  const take = (host: string, port: number): number => {
    if (used.has(`${host} ${port}`)) return take(host, port + 1);
    used.add(`${host} ${port}`);
    return port;
  };
  const {
    clientPort = FIRST_PORTS.ClientPort,
    httpPort: http = FIRST_PORTS.HttpPort,
    etcdPort: etcd = DEFAULT_PORTS.etcd,
    redisPort: redis = DEFAULT_PORTS.redis,
  } = options;
  const kept = existing.map((server, at): ServerEndpoints => {
    const host = hosts[at] as string;
    const { clients = [], logPort = take(host, options.logPort ?? FIRST_PORTS.LogPort) } = knownPorts(server);
    const first = server.redis === null ? [] : [`kvraft:${take(host, clientPort)}`];
    const missing = Object.entries({ http, etcd, redis }).filter(
      ([name]) => !clients.map(nameOf).includes(name),
    );
    return {
      host,
      logPort,
      clients: [...first, ...clients, ...missing.map(([name, port]) => `${name}:${take(host, port)}`)],
    };
  });
  const [model] = kept as [ServerEndpoints];
  const added = hosts.slice(existing.length).map((host) => ({
    host,
    logPort: take(host, model.logPort),
    clients: model.clients.map((client) => `${nameOf(client)}:${take(host, portOf(client))}`),
  }));
  return [...kept, ...added];
}

/** Admits the earlier clients where they could connect before, and nowhere else. */
function legacyAccessOf(
  existing: readonly ServerSurvey[],
  { legacyAddress }: PlanOptions,
  hostAddresses: readonly string[],
): LegacyAccessInput {
  const [{ redis, tls }] = existing as [ServerSurvey];
  const binds = existing.map(({ bind, hasOnlyLocalClients }) =>
    hasOnlyLocalClients ? 'localhost' : (bind ?? '*'),
  );
  const addresses = [...new Set(legacyAddress ?? (redis === null ? binds : (redis.addresses ?? ['*'])))];
  const protocols = existing
    .flatMap((server) => (redis === null ? serverAt(server.id, server).listeners : []))
    .flatMap(({ protocol }) => loginProtocolsOf(protocol));
  return {
    protocols: redis === null ? [...new Set(protocols)] : redis.port === 0 ? [] : ['redis'],
    plaintext: redis === null ? tls === null : redis.port !== 0,
    ...(!addresses.some((address) => ['*', '0.0.0.0', '::'].includes(address)) && {
      addresses,
      // Clients that could use the host of one server can follow the leader to the others.
      hostname: addresses.some((address) => !isLoopback(address) && hostAddresses.includes(address)),
    }),
  };
}

function adoptionOf({ dataDirectory, tls, redis }: ServerSurvey, { clusterId, servers }: Survey): Adoption {
  const { cert, key, ca } = redis?.tls ?? {};
  const files = {
    ...(tls && { [SECURE_SETTINGS.tls.cert]: tls.cert, [SECURE_SETTINGS.tls.key]: tls.key }),
    ...(cert !== undefined &&
      key !== undefined && { [REDIS_TLS_FILES.cert]: cert, [REDIS_TLS_FILES.key]: key }),
    ...(ca !== undefined && { [REDIS_TLS_FILES.ca]: ca }),
  };
  return {
    clusterId,
    dataDirectory,
    files,
    ...(servers.length > 1 && tls === null && { hasPlaintextPeers: true }),
  };
}

/** `own` is null for a new server, which gets the settings of the first that do not depend on its machine. */
function settingsOf(
  own: ServerSurvey | null,
  { servers }: Survey,
  legacyAccess: LegacyAccessInput,
  unit: string,
): object {
  const [first] = servers as [ServerSurvey];
  const isKept = (name: string): boolean =>
    own !== null || CONFIG_SETTINGS.some(([each, { scope }]) => each === name && scope !== 'machine');
  const { settings, tls, requiresSecret } = own ?? first;
  const redisTls = own?.redis?.tls ?? null;
  return {
    ...SECURE_SETTINGS,
    ...(tls?.clientCertAuth === true && { tls: { ...SECURE_SETTINGS.tls, clientCertAuth: true } }),
    // Until it is installed, a server would be shut out. Afterwards, the certificates authenticate the servers.
    ...(servers.length > 1 && !requiresSecret && { clusterSecretRequired: false }),
    ...(own?.bind != null && !isLoopback(own.bind) && { bind: own.bind }),
    ...Object.fromEntries(Object.entries(settings).filter(([name]) => isKept(name))),
    ...(settings.auditLog && { auditLog: { ...settings.auditLog, file: `/var/log/${unit}/audit.log` } }),
    legacyAccess: {
      ...legacyAccess,
      ...(redisTls && {
        redisTls: { port: redisTls.port, ...REDIS_TLS_FILES, ca: redisTls.ca && REDIS_TLS_FILES.ca },
      }),
    },
  };
}

function notesOf(
  { servers, isAnonymous, hasSharedAdministrator }: Survey,
  { protocols = [], addresses, hostname }: LegacyAccessInput,
): string[] {
  const [{ redis, tls, settings, requiresSecret }] = servers as [ServerSurvey];
  const where =
    addresses === undefined
      ? 'any address'
      : `${addresses.join(', ')}${hostname === true ? ' and the other servers' : ''}`;
  const rights = hasSharedAdministrator ? ', and the user default stays an administrator there' : '';
  return [
    `Until kvraft adopt --finish, clients can still connect as before${isAnonymous ? ', WITHOUT A PASSWORD' : ''}: with ${protocols.join(', ') || 'redis'}, to ${where}${rights}.`,
    ...(redis === null
      ? []
      : [
          'The server no longer reads redis.conf or an ACL file, and saves no dump.rdb. Its users and settings stay in the cluster, and the backup replaces the dumps.',
        ]),
    ...(redis?.tls == null
      ? []
      : [
          `Port ${redis.tls.port} of this server keeps a copy of its certificate. Renew it in ${REDIS_TLS_FILES.cert} and ${REDIS_TLS_FILES.key} in /etc/kvraft, or move its clients to the cluster's Redis port${redis.port === 0 ? ". Redis's passwords do not work there: give each client a token from kvraft token create, for a user other than default" : ''}.`,
        ]),
    ...(tls === null
      ? []
      : [
          'The servers keep their certificates. Once all clients trust the new ca.pem, kvraft cert rotate-ca --finish replaces those.',
        ]),
    ...(servers.length > 1 && !requiresSecret
      ? [
          'The servers get a cluster secret. After the last install, delete clusterSecretRequired from each config.json, and restart them one at a time.',
        ]
      : []),
    ...(settings.auditLog === undefined ? [] : ['The audit log continues in /var/log/kvraft.']),
  ];
}

/** Throws if the cluster cannot be adopted with these hosts. `resolved` has the IP addresses of the servers' hosts. */
export function planAdoption(
  survey: Survey,
  given: readonly string[],
  options: PlanOptions,
  resolved: readonly string[] = [],
): AdoptionPlan {
  checkSurvey(survey, options);
  checkReplicas(survey.servers, given);
  const { servers: existing } = survey;
  const nextId = Math.max(...existing.map(({ id }) => id)) + 1 - existing.length;
  const named = endpointsOf(existing, hostsOf(existing, given), options).map((endpoints, at) =>
    serverAt(existing[at]?.id ?? nextId + at, endpoints),
  );
  const legacyAccess = legacyAccessOf(existing, options, [
    ...resolved,
    ...named.map(({ hostname }) => hostname),
  ]);
  const servers = named.map((server, at) => {
    const own = existing[at] ?? null;
    const settings = settingsOf(own, survey, legacyAccess, unitName(server, named));
    return { ...server, settings, adoption: own && adoptionOf(own, survey) };
  });
  return { servers, earlierCa: existing[0]?.tls?.caText ?? null, notes: notesOf(survey, legacyAccess) };
}
