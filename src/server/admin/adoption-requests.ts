/** The administrative requests of `kvraft adopt` (docs/adr/0082-adoption.md). See `requests.ts`. */
import { readFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { DEFAULT_USER, isBase64, isTokenId, type Grants } from '../../api/access-change.ts';
import { isInImage } from '../../base/own-host.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { ADMIN, type AccessView } from '../../state/access/access.ts';
import { migrating } from '../../state/frozen/refusal.ts';
import type { ClusterConfig } from '../config/config.ts';
import type { ConfigInput } from '../config/input.ts';
import type { TlsConfig } from '../config/security.ts';
import { askAll } from '../peers/admin-client.ts';
import { isDeclared } from '../protocols/redis/acl/stored-users.ts';
import { flag, list, optional, text } from '../protocols/http/http-shapes.ts';
import type { ServerStatus } from '../status/status.ts';
import type { ClientRow, PeerRow } from './dispatch.ts';
import { fields } from './fields.ts';
import type { KeyHost } from './key-requests.ts';

/** The ports of a `redis.conf`. */
export interface RedisSurvey {
  /** The addresses at which clients can connect, or null for all. */
  readonly addresses: readonly string[] | null;
  /** 0 for none. */
  readonly port: number;
  /** With `ca`, clients need a certificate. */
  readonly tls: {
    readonly port: number;
    readonly cert: string;
    readonly key: string;
    readonly ca?: string | undefined;
  } | null;
  readonly socket: string | null;
  /** Whether clients need no password. */
  readonly isOpen: boolean;
}

/** What one server is and has. It contains nothing secret. */
export interface ServerSurvey {
  readonly id: number;
  readonly dataDirectory: string;
  readonly host: string;
  readonly bind: string | null;
  readonly logPort: number;
  /** Each as `<name>:<port>`, the ClientPort first. */
  readonly clients: readonly string[];
  /** The explicit settings, from the file and the variables, without those for keys and paths. */
  readonly settings: Omit<ConfigInput, 'servers'>;
  readonly requiresSecret: boolean;
  /** Set if the clients need no login, but protected mode admits only those on the server's machine. */
  readonly hasOnlyLocalClients?: true;
  readonly tls: (TlsConfig & { readonly caText: string }) | null;
  readonly isManaged: boolean;
  readonly isInContainer: boolean;
  readonly redis: RedisSurvey | null;
  /** Set for each of several servers that `replicaof` has joined. Its host is the one at which the others reach its Redis port. */
  readonly replication?: { readonly port: number; readonly usesTls: boolean };
}

export interface Survey {
  readonly clusterId: string;
  readonly servers: readonly ServerSurvey[];
  readonly arePlacesReplicated: boolean;
  /** Whether clients are admitted without a login. */
  readonly isAnonymous: boolean;
  /** Whether the user `default` is an administrator, or is about to become one. */
  readonly hasSharedAdministrator: boolean;
  /** The name that each requested user has, in the order of the request. */
  readonly users: readonly string[];
}

export interface NewUser {
  readonly name: string;
  readonly token: string;
  readonly hash: string;
  /** The permissions of its role, which has its name. An administrator has none. */
  readonly role?:
    | {
        readonly write: readonly string[];
        readonly deny?: readonly string[] | undefined;
        readonly backup?: boolean | undefined;
      }
    | undefined;
}

export interface AdoptRequest {
  /** Absent for a trial, which changes nothing. */
  readonly clusterId?: string | undefined;
  readonly users: readonly NewUser[];
}

export interface AdoptionHost extends KeyHost {
  readonly config: ClusterConfig;
  readonly dataDirectory: string;
  readonly status: () => ServerStatus;
  /** Null unless the server has taken the place of a Redis, and has opened its ports. */
  readonly redisSurvey: () => RedisSurvey | null;
  readonly ask: (server: number, message: object, timeoutMs?: number) => Promise<unknown>;
}

const USERS_MAX = 8;
const NAMES_MAX = 64;
const ASK_MS_MAX = 5_000;

/** The bundles have their own values for these. */
const REPLACED_SETTINGS = [
  'path',
  'bind',
  'protectedMode',
  'tls',
  'clusterSecret',
  'clusterSecretFile',
  'clusterSecretRequired',
  'replicationTls',
  'initialUsersFile',
];

function surveyOwn({
  config,
  serverId,
  dataDirectory,
  status,
  redisSurvey,
  addressOf,
  service: { gate },
}: AdoptionHost): ServerSurvey {
  const { tls, secret, explicit, initialUsersFile } = config;
  const { host = '', port: logPort = 0 } = addressOf(serverId) ?? {};
  return {
    ...{ id: serverId, dataDirectory, host, logPort },
    bind: config.servers.find(({ id }) => id === serverId)?.bind ?? null,
    clients: status().listeners.map(({ name, port }) => `${name}:${port}`),
    settings: Object.fromEntries(
      Object.entries(explicit).filter(([name]) => !REPLACED_SETTINGS.includes(name)),
    ),
    requiresSecret: secret?.isRequired === true,
    ...(gate.protectedMode !== null &&
      (!gate.access.isOn || gate.legacy.hasAnonymous) && { hasOnlyLocalClients: true }),
    tls: tls && { ...tls, caText: readFileSync(tls.ca, 'utf8') },
    isManaged: initialUsersFile !== null && tls !== null,
    isInContainer: isInImage(),
    redis: redisSurvey(),
  };
}

const grantsOf = ({ write, deny, backup }: NonNullable<NewUser['role']>): Grants => ({
  ...{ read: [], write, manage: [] },
  ...(backup === true && { backup }),
  ...(deny !== undefined && { deny }),
});

/** An existing user or role keeps its name and its permissions. What an interrupted request has left is used again. */
function nameFor({ name, token, role }: NewUser, access: AccessView): string {
  const isUsable = (candidate: string): boolean => {
    const user = access.users.get(candidate);
    if (role === undefined)
      return (
        user === undefined ||
        (user.isOff !== true && user.roles.includes(ADMIN) && !isDeclared(access, candidate))
      );
    const stored = access.roles.get(candidate);
    const isUnused = user?.password === null && Object.keys(user.tokens).length === 0;
    return (
      (stored === undefined || isDeepStrictEqual(stored, grantsOf(role))) &&
      (user === undefined || (isUnused && user.roles.join() === candidate && stored !== undefined))
    );
  };
  const chosen = access.ownerOf(token) ?? [name, `kvraft-${name}`].find(isUsable);
  if (chosen !== undefined) return chosen;
  throw invalid(`the users or roles ${name} and kvraft-${name} both exist: remove one of them`);
}

async function surveyAll(host: AdoptionHost, users: readonly NewUser[]): Promise<Survey> {
  const { clusterId, voters, learners, places, arePlacesReplicated, closed, leaderId } = host.status();
  if (host.config.engine !== 'raft') throw invalid('only a cluster with the Raft engine can be adopted');
  if (leaderId === null || closed !== '')
    throw new KvraftError('UNREACHABLE', `the cluster is not serving: ${closed || 'it has no leader'}`, {
      retryable: true,
    });
  const ids = [...new Set([...voters, ...learners])].toSorted((a, b) => a - b);
  const moving = places.find(({ at, to }) => at !== null && to !== undefined);
  if (moving !== undefined) throw invalid(`server ${moving.id} is being moved: finish or cancel that first`);
  const ask = (server: number): Promise<unknown> => host.ask(server, { ask: 'survey' }, ASK_MS_MAX);
  const { responses, silent } = await askAll<ServerSurvey>(ids, ask, 'requiresSecret');
  for (const { server, why } of silent)
    throw new KvraftError(
      'UNREACHABLE',
      `server ${server} ${why}: start it with this version, or remove it with kvraft member remove`,
      { retryable: true },
    );
  const servers = responses.map(({ answer }): ServerSurvey => {
    const { at = null, voting } = places.find(({ id }) => id === answer.id) ?? {};
    if (at === null || voting === undefined || ids.length === 1) return answer;
    const usesTls = host.config.explicit.replicationTls !== undefined;
    return { ...answer, host: at.host, replication: { port: at.logPort, usesTls } };
  });
  if (servers.some(({ isManaged }) => isManaged))
    throw invalid(
      'the cluster is already managed: use its directory, and kvraft member add for further servers',
    );
  const { access } = host.service.gate;
  const isAnonymous =
    !access.isOn || host.service.gate.legacy.hasAnonymous || servers.some(({ redis }) => redis?.isOpen);
  return {
    ...{ clusterId, servers, arePlacesReplicated, isAnonymous },
    hasSharedAdministrator: !access.isOn || access.users.get(DEFAULT_USER)?.roles.includes(ADMIN) === true,
    users: users.map((user) => nameFor(user, access)),
  };
}

/** Every step is safe to repeat, and none changes what a connected client is allowed to do. */
async function adopt(host: AdoptionHost, { clusterId, users }: AdoptRequest): Promise<Survey> {
  if (!users.every(({ token, hash }) => isTokenId(token) && isBase64(hash))) throw invalid('invalid token');
  const survey = await surveyAll(host, users);
  if (clusterId === undefined) return survey;
  if (clusterId !== survey.clusterId) throw invalid('the cluster has been replaced by another one');
  const {
    changeAccess,
    service: {
      gate: { access },
    },
  } = host;
  for (const [at, { token, hash, role }] of users.entries()) {
    const user = survey.users[at] as string;
    if (role !== undefined && !access.roles.has(user))
      await changeAccess({ action: 'set-role', role: user, grants: grantsOf(role) });
    if (!access.users.has(user))
      await changeAccess({
        action: 'set-user',
        user,
        when: 'absent',
        roles: [role === undefined ? ADMIN : user],
      });
    if (access.ownerOf(token) !== user)
      await changeAccess({ action: 'add-token', user, token, hash, ttlMs: 0 });
  }
  if (!access.isOn)
    await changeAccess({
      action: 'set-user',
      user: DEFAULT_USER,
      roles: [ADMIN],
      isOff: false,
      password: null,
    });
  const settings = { legacyClients: 1, ...(survey.isAnonymous && { anonymousClients: 1 }) };
  await changeAccess({ action: 'set-settings', settings });
  if (!access.isOn) await changeAccess({ action: 'switch', on: true });
  return survey;
}

const names = list(text, NAMES_MAX);
const shape = fields({
  clusterId: optional(text),
  users: list(
    fields({
      name: text,
      token: text,
      hash: text,
      role: optional(fields({ write: names, deny: optional(names), backup: optional(flag) })),
    }),
    USERS_MAX,
  ),
});

/** A peer port has no errors, so a refusal is a field. */
export type AdoptResponse =
  | { readonly survey: Survey }
  | { readonly code: KvraftError['code']; readonly refusal: string };

const atPeerPort: PeerRow<AdoptionHost, AdoptRequest, AdoptResponse> = {
  needs: 'secret',
  shape,
  audit: ({ clusterId }, response) =>
    clusterId === undefined ? null : { action: 'adopt', target: clusterId, allowed: 'survey' in response },
  async handle(host, request) {
    try {
      if (host.service.gate.areUsersUnknown) throw migrating();
      const own = host.addressOf(host.serverId);
      if (host.service.gate.access.isOn && own?.secret?.isRequired !== true && own?.tls?.mode !== 'require')
        throw invalid(
          "without a cluster secret or TLS, the server cannot authenticate this command: use --servers, and an administrator's credentials",
        );
      return { survey: await adopt(host, request) };
    } catch (error) {
      if (!(error instanceof KvraftError)) throw error;
      return { code: error.code, refusal: error.message };
    }
  },
};

const atClientPort: ClientRow<AdoptionHost, AdoptRequest, Survey> = {
  needs: 'manage',
  shape,
  isChange: () => true,
  audit: ({ clusterId }, allowed) =>
    clusterId === undefined && allowed ? null : { action: 'adopt', target: clusterId ?? '' },
  handle: adopt,
};

const survey: PeerRow<AdoptionHost, object, ServerSurvey> = {
  needs: 'secret',
  shape: fields({}),
  handle: surveyOwn,
};

export const adoptionRequests = { survey, adopt: atPeerPort, 'cluster-adopt': atClientPort };
