import { commands, run, runForJson } from './commands.ts';
import { base64, call, etcdGateway } from './etcd.ts';
import type { Interface } from './interface.ts';
import { redisCalls } from './redis-commands.ts';
import { redisResp2 } from './redis.ts';
import { openSteps, via, type Step } from './steps.ts';
import { typedClient, type Call } from './typed-client.ts';

const put = (key: string): object => ({ request_put: { key: base64(key) } });

/** The last steps restore the defaults, because all interfaces share one cluster. */
const steps: readonly Step[] = [
  ...via<Call>(
    typedClient,
    { call: 'settings.list' },
    { call: 'settings.set', with: ['etcdTransactionOpsMax', 2] },
    { call: 'settings.set', with: ['etcdTransactionOpsMax', 0] },
    { call: 'settings.set', with: ['unknown', 1] },
  ),
  ...via(etcdGateway, call('kv/txn', { success: ['a', 'b', 'c'].map(put) })),
  ...via(
    commands,
    run('settings set redisScriptBytesMax 512MiB'),
    run('settings set unknown 1', 'code'),
    run('settings set historyMsMax 24h'),
    run('settings set keyBytesMax 20'),
    run('put a-key-of-more-than-20-bytes a --json', 'json'),
    run('settings set redisRdbVersion 11'),
    run('settings reset redisRdbVersion'),
    run('settings reset keyBytesMax'),
    run('settings reset historyMsMax'),
    runForJson('settings list', 'settings[].name', 'settings[].source'),
  ),
  ...via(
    redisResp2,
    ...redisCalls('CONFIG SET redisWorkMsBase 600; CONFIG GET redisWorkMsBase redisScriptBytesMax # map'),
    ...redisCalls('CONFIG SET timeout 3600; CONFIG GET timeout redisIdleMsMax # map; CONFIG SET timeout 0'),
  ),
  ...via(commands, run('settings reset redisScriptBytesMax')),
  ...via<Call>(
    typedClient,
    { call: 'settings.reset', with: ['redisIdleMsMax'] },
    { call: 'settings.reset', with: ['redisWorkMsBase'] },
    { call: 'settings.reset', with: ['etcdTransactionOpsMax'] },
  ),
];

/** The replicated settings, through every protocol that can change them. */
export const settings: Interface<Step> = {
  name: 'settings',
  users: 'clusters with replicated settings',
  requests: () => steps,
  open: openSteps,
};
