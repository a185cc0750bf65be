/** A generated deployment: how its servers log in at each other, and what else their configurations say. */
import type { Prng } from '#dist/base/prng.js';
import { Authority } from '../../../support/common/tls/authority.ts';
import { newDirectory } from '../../../support/redis-service.ts';
import { pick } from '../choices.ts';

/** A null removes a directive. */
export type Directives = Readonly<Record<string, string | number | null>>;

export interface Shape {
  readonly replicas: 1 | 2;
  readonly sentinels: 0 | 3;
}

export const ALL = '~* &* +@all';
export const MASTER_NAME = 'shop';

/** The tester's own clients have a user whose password never changes. */
export const ADMIN = { 'user admin': `on >admin ${ALL}` };

/** The user that Redis's manual gives to Sentinels. */
const SENTINEL_RULES =
  '&* +multi +slaveof +ping +exec +subscribe +config|rewrite +role +publish +info +client|setname +client|kill +script|kill';

/** The ways in which replicas and Sentinels log in. */
const LOGINS = ['requirepass', 'default user', 'own users', 'own users beside an open one'] as const;

export interface Plan extends Shape {
  readonly login: (typeof LOGINS)[number];
  readonly hasAclFile: boolean;
  /** Chooses among the names of a directive, such as `replicaof` and `slaveof`. */
  readonly spelling: number;
  /** Decides which directives are in the file, and which are flags. */
  readonly layout: number;
  /** Whether a start script asks a Sentinel for the master, as those of charts do. */
  readonly asksSentinel: boolean;
  /** Empty if the servers do not use TLS. */
  readonly tls: Directives;
  /** What every server has, apart from its users. */
  readonly directives: Directives;
  readonly sentinelDirectives: Directives;
}

async function tlsDirectives(): Promise<Directives> {
  const authority = await Authority.create(newDirectory());
  const { ca, cert, key } = await authority.issue('server', { hosts: ['localhost'] });
  const client = await authority.issue('client', { hosts: ['localhost'] });
  return {
    ...{ 'tls-replication': 'yes', 'tls-cert-file': cert, 'tls-key-file': key, 'tls-ca-cert-file': ca },
    ...{ 'tls-client-cert-file': client.cert, 'tls-client-key-file': client.key },
  };
}

export async function drawPlan(prng: Prng, shape: Shape, usesTls: boolean): Promise<Plan> {
  const login = pick(prng, LOGINS);
  const some = (choices: Directives): Directives =>
    Object.fromEntries(Object.entries(choices).filter(() => prng.chance(0.5)));
  return {
    ...{ ...shape, login, hasAclFile: login !== 'requirepass' && prng.chance(0.5) },
    ...{ spelling: prng.below(2), layout: prng.uint32(), asksSentinel: prng.chance(0.5) },
    directives: {
      // Valkey would otherwise wait five seconds for further replicas.
      'repl-diskless-sync-delay': 0,
      ...pick<Directives>(prng, [{}, { save: '' }, { save: '3600 1' }, { appendonly: 'yes' }]),
      ...some({
        ...{ 'replica-read-only': 'yes', 'replica-priority': 1 + prng.below(200) },
        ...{ 'replica-announce-ip': '127.0.0.1', 'min-replicas-max-lag': 10 + prng.below(100) },
        ...{ 'repl-diskless-sync': pick(prng, ['yes', 'no']), 'repl-backlog-size': `${1 + prng.below(8)}mb` },
        ...{ 'replica-lazy-flush': pick(prng, ['yes', 'no']), maxmemory: '1gb' },
      }),
    },
    sentinelDirectives: some({
      'sentinel announce-ip': '127.0.0.1',
      'sentinel resolve-hostnames': 'yes',
      [`sentinel parallel-syncs ${MASTER_NAME}`]: 1 + prng.below(2),
      requirepass: 'sentinel',
    }),
    tls: usesTls ? await tlsDirectives() : {},
  };
}

export const hasOwnUsers = ({ login }: Plan): boolean => login.startsWith('own users');

/** The user as which a replica logs in. */
export const replicaUserOf = (plan: Plan): string => (hasOwnUsers(plan) ? 'replica' : 'default');

/** The users of a server that accepts these passwords from replicas and Sentinels. */
export function usersOf(plan: Plan, passwords: readonly string[]): Directives {
  const login = `on ${passwords.map((password) => `>${password}`).join(' ')}`;
  if (plan.login === 'requirepass' && passwords.length === 1) return { ...ADMIN, requirepass: passwords[0]! };
  if (!hasOwnUsers(plan)) return { ...ADMIN, 'user default': `${login} ${ALL}` };
  return {
    ...{ ...ADMIN, 'user default': plan.login === 'own users' ? 'off' : `on nopass ${ALL}` },
    ...{ 'user replica': `${login} ${ALL}`, 'user sentinel': `${login} ${SENTINEL_RULES}` },
  };
}
