import type { RedisClient, Result, ResultOrTask } from '../redis-client.ts';

/** Runs a command that requires an administrator, or a role that allows it. `action` names it in a denial and in the audit log. */
export function asAdministrator(
  client: RedisClient,
  command: string,
  run: (done: (result: Result) => void) => void,
  action = command,
): ResultOrTask {
  const { setup, principal } = client;
  return (done) =>
    setup.service.authorize(principal, { type: 'admin', action, command }, client.deadlineMs, (denial) =>
      denial === null ? run(done) : done(denial),
    );
}
