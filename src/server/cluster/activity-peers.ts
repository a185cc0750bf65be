import { defined } from '../../base/defined.ts';
import { askAll } from '../peers/admin-client.ts';
import type { ActivityPeers } from '../service/activity/activity.ts';
import type { FeedPage } from '../service/activity/command-feed.ts';
import type { SlowLogAnswer } from '../service/activity/slow-log.ts';

/**
 * Reads the slow logs and the command feeds of all servers through their peer ports. A field without a value would arrive as null,
 * which is not valid.
 */
export function activityPeers(
  servers: () => readonly number[],
  ask: (server: number, message: object) => Promise<unknown>,
): ActivityPeers {
  return {
    askSlowLogs(question, done) {
      const message = defined({ ask: 'slow-log', ...question });
      void askAll<SlowLogAnswer>(servers(), (id) => ask(id, message), 'spikes').then(({ responses }) =>
        done(responses.map(({ answer }) => answer)),
      );
    },
    readFeeds(cursors, done) {
      const read = (id: number): Promise<unknown> =>
        ask(id, defined({ ask: 'command-feed', cursor: cursors.get(id) }));
      void askAll<FeedPage>(servers(), read, 'lines').then(done);
    },
  };
}
