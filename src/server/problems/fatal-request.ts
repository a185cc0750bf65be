/** The rule about a request that servers cannot apply. See docs/adr/0068-fatal-requests.md. */
import { entryIndexOf, fatalText } from '../../common/fatal-request.ts';
import type { ServerStatus } from '../status/status.ts';
import { stepForObstacle } from './data.ts';
import { groupBy, idsOf, listed, type Facts, type Rule } from './facts.ts';

const MANUAL = 'see docs/recovery.md#a-request-crashes-the-servers';

export const fatalRequest: Rule = (facts) =>
  groupBy(facts.running, ({ integrity }) => [integrity?.fatalRequest?.position ?? []].flat()).flatMap(
    ([position, servers]) => {
      const request = servers[0]?.integrity?.fatalRequest;
      if (request === undefined) return [];
      return {
        severity: 'critical',
        servers: idsOf(servers),
        summary: `${listed('server', idsOf(servers))} ${fatalText(request)}`,
        nextStep: stepFor(servers, entryIndexOf(position), facts),
      };
    },
  );

function stepFor(stopped: readonly ServerStatus[], index: number, { running, optionsText }: Facts): string {
  // Unlike other commands, this one takes no client options.
  const [config = ''] = / --config (?:'(?:'\\''|[^'])*'|\S+)/.exec(optionsText) ?? [];
  const skip = `\`kvraft recover --skip-entry${config}\``;
  const former = running.flatMap(({ formerClusterIds = [] }) => formerClusterIds);
  if (stopped.every(({ clusterId }) => former.includes(clusterId)))
    return `the cluster was recovered without this request: finish with ${skip}`;
  const ahead = running.filter(
    ({ clusterId, lastApplied, integrity }) =>
      clusterId === stopped[0]?.clusterId && lastApplied >= index && integrity?.isQuarantined !== true,
  );
  if (ahead.length === 0)
    return `to keep the request, restart a server with more memory or a fixed version; to continue without it, stop its client and run ${skip} on a server's machine; ${MANUAL}`;
  const obstacle = stopped[0]?.integrity?.repairObstacle ?? '';
  const delay = obstacle === '' ? '' : `; if this lasts (${obstacle}), ${stepForObstacle(obstacle)}`;
  return `${listed('server', idsOf(ahead))} applied it, so nothing is lost: wait until the data has been copied from there${delay}; ${MANUAL}`;
}
