import { askAdmin } from '#dist/replication/net/admin-client.js';
import { setOf, statusShapeOf, type Interface } from './interface.ts';

const TIMEOUT_MS = 5_000;

/** The responses to these depend on the server's recent activity, so only their own fields are compared. */
const activity = [
  { ask: 'slow', withClients: true },
  { ask: 'top', seconds: 60, sort: 'rate', limit: 1 },
  { ask: 'slow-log', limit: 1 },
  { ask: 'command-feed' },
  { ask: 'series' },
  { ask: 'disk' },
  { ask: 'integrity' },
  { ask: 'verify', restart: false },
  { ask: 'count-copies', index: 1, count: 1, waitMs: 0 },
  { ask: 'redis-settings' },
  { ask: 'survey' },
];

/** The requests that the CLI and other servers send to the peer port (LogPort). */
export const administration: Interface<{ readonly ask: string }> = {
  name: 'administration',
  users: 'commands and servers of another version',
  requests: () => [
    { ask: 'status' },
    { ask: 'remove', server: 99 },
    { ask: 'serving' },
    { ask: 'survivor' },
    { ask: 'recover', clusterId: '' },
    { ask: 'skip-entry', clusterId: '', isTrial: true },
    { ask: 'rebuild', clusterId: '' },
    { ask: 'admin-token', user: 'admin', id: 'a', hash: 'aGFzaA==', keeps: true },
    { ask: 'seal-history' },
    ...activity,
  ],
  open: (subject) => ({
    async answer(request) {
      const { LogPort: port, Hostname: host } = subject.cluster.address(subject.server('leader').id);
      const response = await askAdmin({ host, port, timeoutMs: TIMEOUT_MS }, request);
      return activity.some(({ ask }) => ask === request.ask)
        ? setOf(Object.keys(response as object))
        : statusShapeOf(JSON.stringify(response));
    },
  }),
};
