import { commands, run } from './commands.ts';
import type { Interface } from './interface.ts';
import { machine } from './machine.ts';
import { redisCalls } from './redis-commands.ts';
import { redisResp2 } from './redis.ts';
import { openOwnCluster, via, type Step } from './steps.ts';
import { typedClient, type Call } from './typed-client.ts';

/** SENTINEL REPLICAS waits until the leader has probed its follower, which ROLE then lists. */
const roles = `
sentinel> PING; sentinel> ROLE; sentinel> HELLO # fields; sentinel> INFO # names; sentinel> GET a
sentinel> SENTINEL GET-MASTER-ADDR-BY-NAME kvraft # format; sentinel> SENTINEL MASTER kvraft # fields
sentinel> SENTINEL REPLICAS kvraft # fields; sentinel> SENTINEL SENTINELS kvraft # fields
sentinel> SENTINEL CKQUORUM kvraft # types; SENTINEL MASTERS; ROLE # format; INFO replication # names
follower> ROLE # format; follower> INFO replication # names; follower> SET a a; follower> GET a
sentinelEvents> SUBSCRIBE +switch-master`;

const withoutLogin = `
sentinelPublic> SENTINEL GET-MASTER-ADDR-BY-NAME kvraft # format; anonymous> GET a`;

const root = { user: 'root', password: 'root-password' };

const steps: readonly Step[] = [
  ...via(redisResp2, ...redisCalls(roles)),
  ...via(commands, run('leader transfer $follower --config config.json', 'code')),
  ...via(redisResp2, ...redisCalls('sentinelEvents> # format')),
  ...via(machine, { restart: { publicSentinel: true } }),
  ...via(commands, run('status --wait --config config.json', 'code')),
  ...via<Call>(
    typedClient,
    { call: 'access.setUser', with: [root.user, { password: root.password, roles: ['admin'] }] },
    { call: 'access.enable', as: root },
  ),
  ...via(redisResp2, ...redisCalls(withoutLogin)),
];

/** The Sentinel port, and the roles that the Redis ports report if there is one. */
export const sentinelPort: Interface<Step> = {
  name: 'sentinel-port',
  users: 'Redis clients that use Sentinel',
  requests: () => steps,
  open: (subject) => openOwnCluster(subject, ['sentinel']),
};
