/** What the directives and the environment of a server say about replication. */
import { trimWord } from '../../../common/input/words.ts';
import { limits } from '../../../common/limits.ts';
import type { Environment } from '../../../server/config/fields.ts';
import type { ReplicaConfig } from '../../../server/members/replicaof/local-member.ts';
import {
  REPLICAS_VARIABLE,
  replicaWait,
  type WaitSigns,
} from '../../../server/members/replicaof/replica-wait.ts';
import type { ConfiguredUsers } from '../configured-users.ts';
import { invalid } from '../syntax.ts';
import type { Translation } from '../translate.ts';
import { endpointsAt } from './own-address.ts';

/** Bitnami's images and charts set one of these on every server. */
const MODE_VARIABLES = ['REDIS_REPLICATION_MODE', 'VALKEY_REPLICATION_MODE'];

export const isCache = ({ saveRules, files }: Translation): boolean =>
  saveRules.length === 0 && !files.isAppendOnly;

/** Returns null if the variable is not set. Throws `INVALID_CONFIG`. */
export function replicaCount(environment: Environment): number | null {
  const text = trimWord(environment[REPLICAS_VARIABLE] ?? '');
  if (text === '') return null;
  if (/^\d+$/.test(text) && Number(text) < limits.serversMax) return Number(text);
  throw invalid(
    `${REPLICAS_VARIABLE} must be the number of servers with replicaof, from 0 to ${limits.serversMax - 1}`,
  );
}

export function replicaConfigOf(
  translation: Translation,
  users: ConfiguredUsers,
  {
    isReachable,
    environment,
    startMs,
  }: Pick<WaitSigns, 'isReachable' | 'startMs'> & { readonly environment: Environment },
): ReplicaConfig {
  const { priority, replicasMin, user, password, announcedHost, announcedPort } = translation.replication;
  const replicas = replicaCount(environment);
  const signs = [
    user,
    password,
    announcedHost,
    announcedPort,
    ...MODE_VARIABLES.map((name) => environment[name]),
  ];
  // With a count or `min-replicas-to-write`, the server knows what it is waiting for.
  const expectsReplicas = replicas === null && replicasMin === 0 && signs.some(Boolean);
  return {
    get primary() {
      return translation.replication.primary;
    },
    ...{ replicasMin, isCache: isCache(translation), canVote: priority !== 0 },
    wait: replicaWait({ isReachable, expectsReplicas, replicas: replicas ?? 0, startMs }),
    needsPassword: !users.wasDefaultOpen,
    endpointsAt: (host) => endpointsAt(host, translation),
  };
}
