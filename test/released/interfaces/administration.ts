import { askAdmin } from '#dist/replication/net/admin-client.js';
import { shapeOf, type Interface } from './interface.ts';

const TIMEOUT_MS = 5_000;

/** The requests that the CLI sends to the peer port (LogPort). */
export const administration: Interface<object> = {
  name: 'administration',
  users: '`kvraft status` and `kvraft remove` of another version',
  requests: () => [{ ask: 'status' }, { ask: 'remove', server: 99 }],
  open: ({ cluster }) => ({
    async answer(request) {
      const { LogPort: port, Hostname: host } = cluster.address(0);
      return shapeOf(await askAdmin({ host, port, timeoutMs: TIMEOUT_MS }, request));
    },
  }),
};
