/** The rule about servers whose configurations disagree. */
import { FILE_SETTINGS } from '../../api/settings.ts';
import { supports } from '../../common/releases.ts';
import { groupBy, idsOf, listed, type Rule } from './facts.ts';

export const settingsDiffer: Rule = ({ running, newest, command }) => {
  // A lagging server may not know yet that the cluster has set a setting, and an older one reports none.
  const reporting = running.filter(({ configuredSettings }) => configuredSettings !== undefined);
  const names = Object.keys(newest?.configuredSettings ?? reporting[0]?.configuredSettings ?? {});
  return names.flatMap((name) => {
    const groups = groupBy(reporting, ({ configuredSettings }) => {
      const value = configuredSettings?.[name];
      return value === undefined ? [] : [String(value ?? 'not set')];
    });
    if (groups.length < 2) return [];
    const values = groups.map(([value, servers]) => `${value} on ${listed('server', idsOf(servers))}`);
    const isReplicable = name in FILE_SETTINGS && supports(newest?.release ?? 1, 'fileSettings');
    return {
      severity: 'warning',
      servers: idsOf(reporting),
      summary: `the configurations disagree about ${name}: ${values.join('; ')}`,
      nextStep: isReplicable
        ? `choose one value for all servers with ${command(`settings set ${name} <value>`)}`
        : 'give it the same value in the file and the environment of every server, and restart the changed ones one at a time',
    };
  });
};
