/** The parts of the Helm chart that follow from the table of Redis's directives. */
import { EVICTION_POLICIES } from '#dist/api/eviction-policies.js';
import { namesOf, ROWS, type Row } from '#dist/operations/redis-server/directives.js';
import type { ConfigSettingName } from '#dist/server/config/settings.js';

/** The first rule whose `names` match a directive applies. The patterns are for Go's regular expressions. */
export interface DirectiveRule {
  readonly names: string;
  readonly refusal?: string;
  /** Matches the values that are accepted despite the refusal. */
  readonly unless?: string;
  readonly isIgnored?: true;
}

/** The directives that the chart decides, with what to do instead. */
const WITHHELD: Readonly<Record<string, string>> = {
  port: 'use ports.redis',
  'tls-port tls-*-file tls-auth-clients tls-replication': 'use the value tls',
  'requirepass masterauth primaryauth masteruser primaryuser': 'use redis.secretName',
  'user aclfile': 'use redis.users',
  'protected-mode': 'use redis.requirePassword',
  'replicaof slaveof *-announce-ip *-announce-port *-read-only replica-priority slave-priority':
    'the chart links the servers: use replicas',
  sentinel: 'use ports.sentinel and config.redisMasterName',
  'loglevel logfile': 'the log goes to standard error: use logLevel',
  'bind dir include unixsocket unixsocketperm pidfile daemonize supervised':
    'the chart sets up the process: remove the directive',
  'write-back rdb-version rdb-listpacks': 'this is an option of kvraft redis-server --write-back',
};

/** The settings of `config` that have no effect on `kvraft redis-server`, or that it cannot take from a variable. */
export const WITHHELD_SETTINGS: Readonly<Partial<Record<ConfigSettingName, string>>> = {
  protectedMode: 'use redis.requirePassword',
  connectionsMax: 'use redis.config.maxclients',
  redisAnnounce: 'each server announces the name of its pod',
  sentinelAnnounce: 'each server announces the name of its pod',
  etcdMemberPrefix: 'there is no etcd port',
  etcdCompacts: 'there is no etcd port',
  auditLog: 'set its variables in extraEnv',
};

const patternOf = (names: readonly string[]): string =>
  `^(${names.map((name) => name.replaceAll('.', '\\.').replaceAll('*', '.*')).join('|')})$`;

/** A server checks all values when it starts. These are the ones that the habits of Kubernetes get wrong, as with `1Gi`. */
const VALUES: readonly DirectiveRule[] = [
  {
    names: patternOf(['maxmemory']),
    refusal: 'expected a size in the units of Redis, such as 512mb or 1gb',
    unless: '(?i)^\\d+[kmg]?b?$',
  },
  {
    names: patternOf(['maxmemory-policy']),
    refusal: `expected one of ${[...EVICTION_POLICIES, 'noeviction'].join(', ')}`,
    unless: `(?i)${patternOf([...EVICTION_POLICIES, 'noeviction'])}`,
  },
];

/** A directive about which a server warns is refused too, because it would leave a lasting notice in the status. */
function ruleOf(row: Row): DirectiveRule {
  const { action, warns, text, unless } = row;
  const names = patternOf(namesOf(row));
  if (action !== 'refused' && !warns) return { names, ...(action === 'ignored' && { isIgnored: true }) };
  return {
    names,
    refusal: `${warns ? 'it would have no effect: ' : ''}${text.replaceAll('`', '')}`,
    ...(unless !== undefined && { unless: `${unless.ignoreCase ? '(?i)' : ''}${unless.source}` }),
  };
}

export function directiveRules(): DirectiveRule[] {
  const translated = ROWS.filter(({ action }) => action === 'translated');
  // No other row takes a name from these, so one rule can stand for all.
  const accepted = { names: patternOf(translated.flatMap(namesOf)) };
  return [
    ...Object.entries(WITHHELD).map(([names, refusal]) => ({ names: patternOf(names.split(' ')), refusal })),
    ...VALUES,
    accepted,
    ...ROWS.filter((row) => !translated.includes(row)).map(ruleOf),
  ];
}
