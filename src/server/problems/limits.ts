/** Rules about quotas and the other limits on requests. */
import { redisKeyOf } from '../../api/collections/commands.ts';
import { bytesText } from '../../common/input/parse-bytes.ts';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import { groupBy, idsOf, listed, type Rule } from './facts.ts';

export const etcdAlarm: Rule = ({ newest }) =>
  [...new Set(newest?.alarms?.map(({ type }) => type))].map((type) => ({
    severity: 'critical',
    servers: [],
    summary: `the cluster refuses writes because of the etcd alarm ${type}`,
    nextStep: 'find out why an administrator has activated it, then clear it with `etcdctl alarm disarm`',
  }));

export const quotaNearlyUsed: Rule = (facts) =>
  (facts.newest?.nearlyUsedQuotas ?? []).map(({ prefix, unit, used, limit }) => {
    const { database, name = prefix } = redisKeyOf(prefix) ?? {};
    const keys = name === '' ? 'all keys' : `the prefix ${JSON.stringify(decodeUtf8(name))}`;
    const [scope, db] =
      database === undefined ? [keys, ''] : [`${keys} in Redis database ${database}`, ` --db ${database}`];
    const usage = unit === 'keys' ? `${used} of ${limit} keys` : `${bytesText(used)} of ${bytesText(limit)}`;
    return {
      severity: 'warning',
      servers: [],
      summary: `the storage quota for ${scope} is ${used < limit ? 'nearly ' : ''}used up: ${usage}`,
      nextStep: `${facts.command(`du${db}`)} shows what uses it: delete keys, or raise it with ${facts.command(`quota set${db} <prefix> --${unit} <limit>`)}, repeating its other limits`,
    };
  });

/** The commands in a remedy, which is plain text because servers also log it. */
const COMMAND = /kvraft ((?:status|du|quota set|settings set \w+)(?: --\w+| <\w+>)*)/g;

export const requestsRefused: Rule = ({ running, command }) => {
  const refusals = running.flatMap(({ id, recentRefusals = [] }) =>
    recentRefusals.map((refusal) => ({ ...refusal, id })),
  );
  return groupBy(refusals, ({ limit }) => [limit]).map(([limit, group]) => {
    const ageS = Math.round(Math.min(...group.map(({ ageMs }) => ageMs)) / 1_000);
    return {
      severity: 'warning',
      servers: idsOf(group),
      summary: `${listed('server', idsOf(group))} last refused a request ${ageS} s ago because of the limit ${limit}`,
      nextStep: `${command('top')} names the client; ${group[0]?.remedy.replaceAll(COMMAND, (_, words: string) => command(words))}; this message stays for ten minutes`,
    };
  });
};
