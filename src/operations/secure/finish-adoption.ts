/** `kvraft adopt --finish`: requires TLS and a user of its own from every client. It can be repeated. */
import { DEFAULT_USER, ruleRoleOf } from '../../api/access-change.ts';
import { pause } from '../../base/retry.ts';
import type { AccessInfo, Client } from '../../client/index.ts';
import { hashOfToken } from '../../common/token.ts';
import { CONFIGURED_ROLE_PREFIX } from '../../server/protocols/redis/acl/stored-users.ts';
import { SELF_CHECK_EVERY_MS } from '../../server/runtime/self-checks.ts';
import type { LegacyClient } from '../../server/service/access/legacy-clients.ts';
import { idsOf, listed } from '../../server/status/facts.ts';
import { describeLegacy, legacyClientsOf } from '../../server/status/subsystems/legacy.ts';
import { ADMIN } from '../../state/access/access.ts';
import { Patience } from '../admin/patience.ts';
import { OPERATOR } from '../config/layout.ts';
import { refused } from '../refused.ts';
import { adoptionIn, readText } from './bundles.ts';
import { clientDirectory, serverDirectory } from './cluster-directory.ts';
import { installStep } from './instructions.ts';
import { ManagedCluster, type LocatedCluster } from './managed-cluster.ts';

/** Within this time, a server lists every legacy client that is connected. */
const WATCH_MS = SELF_CHECK_EVERY_MS + 2_000;

/** Keeps the keys for a `default` that was only an administrator, in case the operator admits it again. */
const LEGACY_ROLE = 'legacy';

export interface FinishOptions {
  readonly force?: true;
  readonly dryRun?: true;
}

interface Step {
  /** An imperative phrase. */
  readonly what: string;
  readonly run: () => Promise<void>;
}

async function admittedClients(
  { connect }: LocatedCluster,
  { force }: FinishOptions,
): Promise<LegacyClient[]> {
  const { rows } = await (await connect(Patience.unlimited())).status();
  const running = rows.filter((row) => row.up);
  if (running.every(({ legacy }) => legacy === undefined)) throw refused('this cluster has not been adopted');
  const absent = rows.filter((row) => !row.up);
  if (force !== true && absent.length > 0)
    throw refused(
      `there is no status from ${listed('server', idsOf(absent))}, so some clients may still lack TLS or a user of their own. Repeat the command when all servers respond, or use --force`,
    );
  return legacyClientsOf(running).filter(({ isRefused }) => !isRefused);
}

/** Throws if a legacy client is connected, or keeps connecting, or if a server cannot be asked. */
export async function checkClients(located: LocatedCluster, options: FinishOptions): Promise<void> {
  const isActive = ({ agoMs }: LegacyClient): boolean => agoMs < WATCH_MS;
  let clients = await admittedClients(located, options);
  if (options.force !== true && clients.some(isActive)) {
    // Such a client may have just been restarted with its new settings.
    located.reporter.notice(`watching for ${WATCH_MS / 1_000} s whether legacy clients still connect`);
    await pause(WATCH_MS);
    clients = await admittedClients(located, options);
    if (clients.some(isActive))
      throw refused(
        `these clients still lack TLS or a user of their own: ${describeLegacy(clients.filter(isActive)).join('; ')}. Move them, or shut them out with --force`,
      );
  }
  for (const client of describeLegacy(clients))
    located.reporter.info(`refused from now on, if it returns: ${client}`);
}

/** The users of a Redis were administrators only so that they could do there what Redis allows. */
function userSteps({ access }: Client, { users, roles }: AccessInfo, ownToken: string | undefined): Step[] {
  const ofRedis = users.filter(({ name, roles: own }) =>
    own.some((role) => role === ruleRoleOf(name) || role.startsWith(CONFIGURED_ROLE_PREFIX)),
  );
  const others = users.filter(
    (user) => user.roles.includes(ADMIN) && !user.tokens.some(({ id }) => id === ownToken),
  );
  return others.flatMap((user): Step | [] => {
    const { name } = user;
    if (name === OPERATOR && ofRedis.length > 0)
      return {
        what: `remove the user ${name}, whose token was in Redis's directory`,
        run: () => access.removeUser(name),
      };
    if (name !== DEFAULT_USER && !ofRedis.includes(user)) return [];
    const kept = user.roles.filter((role) => role !== ADMIN);
    return {
      what: `take the role ${ADMIN} from the user ${name}`,
      async run() {
        if (kept.length === 0 && !roles.some((role) => role.name === LEGACY_ROLE))
          await access.setRole(LEGACY_ROLE, { write: [''] });
        await access.setUser(name, { roles: kept.length === 0 ? [LEGACY_ROLE] : kept });
      },
    };
  });
}

/** `connect` logs in as an administrator. */
export async function finishAdoption(
  located: LocatedCluster,
  options: FinishOptions,
  connect: () => Promise<Client>,
): Promise<void> {
  const { root, servers, reporter } = await ManagedCluster.open(located);
  for (const { id, hostname } of servers)
    if (adoptionIn(root, id) !== null)
      throw refused(
        `server ${id} does not answer with its new keys: start it, or run ${installStep(serverDirectory(root, id), hostname)}`,
      );
  await checkClients(located, options);
  await using client = await connect();
  const token = hashOfToken(readText(clientDirectory(root, 'admin'), 'token').trim());
  const steps: Step[] = [
    {
      what: 'refuse clients without TLS, and the user default',
      run: () => client.settings.set('legacyClients', 0),
    },
    ...userSteps(client, await client.access.list(), token?.id),
  ];
  for (const { what, run } of steps) {
    reporter.info(options.dryRun ? `would ${what}` : what);
    if (!options.dryRun) await run();
  }
  if (!options.dryRun)
    reporter.info(
      'Every client now needs TLS and a user of its own. kvraft status names any that is refused.',
    );
}
