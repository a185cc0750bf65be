/** The commands that describe and configure the server. */
import type { AccessChange } from '../../../../api/access-change.ts';
import { map, OK } from '../../../../api/redis/reply.ts';
import { accessFailure } from '../../../../api/wire/access-changes.ts';
import { literalPrefix } from '../../../../base/glob.ts';
import type { ResultOrTask, Handlers, RedisClient } from '../redis-client.ts';
import { LOADING_FILES } from '../replication.ts';
import { error, matching, SYNTAX_ERROR } from '../wire/resp-replies.ts';
import { role } from '../sentinel/roles.ts';
import { setRequiredPassword } from '../acl/user-changes.ts';
import { asAdministrator } from './as-administrator.ts';
import { info, lastSave } from './info.ts';
import { maxmemoryChange } from './maxmemory.ts';
import { allParameters, Changes, parameterOf, setterOf, TLS_PARAMETERS } from './parameters.ts';
import { waitForReplicas } from './wait.ts';

function getParameters(client: RedisClient, args: readonly string[]): ResultOrTask {
  const patterns = args.slice(2).map((pattern) => pattern.toLowerCase());
  return client.read((view) => {
    const all = patterns.some((pattern) => literalPrefix(pattern) !== pattern) ? allParameters(client) : null;
    const names = matching([...(all?.keys() ?? new Set(patterns))], patterns);
    if (!Array.isArray(names)) return names;
    const items: string[] = [];
    for (const name of names) {
      const parameter = all?.get(name) ?? parameterOf(client, name);
      if (parameter !== undefined) items.push(name, String(parameter.get(view)));
    }
    return map(items);
  }, client.answersLocally);
}

const setFailure = (name: string, reason: string) =>
  error(`ERR CONFIG SET failed (possibly related to argument '${name}') - ${reason}`);

function setParameters(client: RedisClient, args: readonly string[]): ResultOrTask {
  if (args.length % 2 !== 0) return SYNTAX_ERROR;
  const changes = new Changes();
  for (let at = 2; at < args.length; at += 2) {
    const [given = '', value = ''] = args.slice(at, at + 2);
    const name = given.toLowerCase();
    const set = setterOf(client, name);
    if (set === null)
      return error(`ERR Unknown option or number of arguments for CONFIG SET - '${given.slice(0, 128)}'`);
    const reason = set(value, changes);
    // The configured values of the replicated parameters are applied after a load, and would replace this one.
    if (client.setup.cluster.snapshots?.isLoading === true && (changes.isReplicated || name === 'appendonly'))
      return error(LOADING_FILES);
    if (reason !== undefined) return setFailure(name, reason);
  }
  return applyChanges(client, changes);
}

function applyChanges(client: RedisClient, changes: Changes): ResultOrTask {
  const { maxmemory, settings, events, slowLog, local, password, tlsFiles } = changes;
  return asAdministrator(client, 'config|set', (done) => {
    const { setup, principal, deadlineMs } = client;
    const [role] = Object.keys(tlsFiles) as (keyof typeof tlsFiles)[];
    if (role !== undefined && setup.cluster.certificates?.replace(tlsFiles) === false)
      return done(setFailure(TLS_PARAMETERS[role], 'Unable to update TLS configuration. Check server logs.'));
    const setSlowLog = (): void => {
      for (const change of local) change();
      if (Object.keys(slowLog).length === 0) return done(OK);
      setup.service.activity.peers.askSlowLogs({ limit: 0, settings: slowLog }, () =>
        principal.guard.run(done, OK),
      );
    };
    const setEvents = (): void => {
      if (events === null) return setSlowLog();
      setup.service.redis.setEvents(events, deadlineMs, (failure) =>
        principal.guard.run(() => (failure === null ? setSlowLog() : done(failure))),
      );
    };
    const write = (change: AccessChange | null, next: () => void): void => {
      if (change === null) return next();
      setup.service.write(
        [{ op: 'access', change }],
        deadlineMs,
        (outcome) => {
          if (!outcome.ok) return done(outcome.error);
          const status = outcome.results[0]?.status;
          return status === 'too-large' || status === 'exists' ? done(accessFailure(change, status)) : next();
        },
        principal,
        { isGranted: true },
      );
    };
    const setSettings = (): void =>
      write(Object.keys(settings).length === 0 ? null : { action: 'set-settings', settings }, setEvents);
    const setMaxmemory = (): void => {
      if (Object.keys(maxmemory).length === 0) return setSettings();
      setup.service.read(principal, deadlineMs, (view) =>
        view.ok ? write(maxmemoryChange(view.redisQuota, maxmemory), setSettings) : done(view.error),
      );
    };
    if (password === null) return setMaxmemory();
    setRequiredPassword(client, password, (result) => (result === OK ? setMaxmemory() : done(result)));
  });
}

const resetStatistics = (client: RedisClient): ResultOrTask =>
  asAdministrator(client, 'config|resetstat', (done) => {
    client.setup.service.redis.statistics.reset();
    done(OK);
  });

export const serverHandlers = {
  info,
  'config|get': getParameters,
  'config|set': setParameters,
  'config|resetstat': resetStatistics,
  role,
  lastsave: lastSave,
  // These matter only in Redis Cluster.
  readonly: () => OK,
  readwrite: () => OK,
  // There are never any modules.
  'module|list': () => [],
  // The garbage collector returns free memory to the system by itself.
  'memory|purge': () => OK,
  wait: waitForReplicas((count) => count),
  waitaof: waitForReplicas((count) => [1, count]),
} satisfies Handlers;
