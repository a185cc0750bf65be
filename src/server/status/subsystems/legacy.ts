/** The clients of an adopted cluster that have not moved to TLS and to users of their own. */
import { DEFAULT_USER } from '../../../api/access-change.ts';
import { ageText } from '../../../base/age-text.ts';
import { shellWord } from '../../../base/shell-word.ts';
import type { LegacyClient, LegacyReason, LegacyStatus } from '../../service/access/legacy-clients.ts';
import { groupBy, perCluster } from '../facts.ts';
import type { Fields, Problems } from '../subsystem.ts';

export interface LegacyFields {
  /** Present on the servers of an adopted cluster. */
  readonly legacy?: LegacyStatus;
}

export const fields: Fields<LegacyFields> = {
  legacy: { read: ({ service }) => service.gate.legacy.status },
};

const REASONS: Readonly<Record<LegacyReason, string>> = {
  plaintext: 'without TLS',
  anonymous: 'without a password',
  'shared-user': 'as the user default',
  'redis-password': 'with a Redis password that is not valid at that address or port',
};

/** A client that is refused keeps trying, or is reported again when it does. */
const REFUSED_MS = 3_600_000;

export const legacyClientsOf = (servers: readonly LegacyFields[]): LegacyClient[] =>
  servers.flatMap(({ legacy }) => legacy?.clients ?? []);

/** One line for each address and protocol. */
export const describeLegacy = (clients: readonly LegacyClient[]): string[] =>
  groupBy(clients, ({ address, protocol }) => [`${address} (${protocol})`]).map(([name, rows]) => {
    const reasons = [...new Set(rows.map(({ reason }) => REASONS[reason]))].toSorted().toReversed();
    const users = [
      ...new Set(rows.flatMap(({ user = DEFAULT_USER }) => (user === DEFAULT_USER ? [] : user))),
    ];
    return `${name} ${reasons.join(' and ')}${users.length === 0 ? '' : ` (users: ${users.join(', ')})`}, last seen ${ageText(Math.min(...rows.map(({ agoMs }) => agoMs)))} ago`;
  });

export const problems = {
  'legacy-client-refused': {
    severity: 'warning',
    rank: 405,
    meaning: 'An adopted cluster has refused a client that lacks TLS or a user of its own.',
    find: ({ running, command }) => {
      const refused = legacyClientsOf(running).filter(
        ({ isRefused, agoMs }) => isRefused && agoMs < REFUSED_MS,
      );
      const hasEnded = !running.some(({ legacy }) => legacy?.isAdmitted);
      const widen =
        "add its protocol and the address that it connects to to legacyAccess in the servers' config.json";
      const remedyFor = ({ reason, protocol, user = DEFAULT_USER }: LegacyClient): string => {
        const ownUser = `give it TLS and a user from ${command('app add')}`;
        if (reason !== 'redis-password')
          return `${ownUser}, or ${hasEnded ? `admit such clients again with ${command('settings set legacyClients 1')}` : widen}`;
        if (user === DEFAULT_USER) return ownUser;
        const token = `give it a token from ${command(`token create ${shellWord(user)}`)}`;
        // Until the end, a wider scope would also admit clients as the administrator `default`, possibly without a password.
        return hasEnded && protocol === 'redis' ? `${token}, or ${widen}` : token;
      };
      return groupBy(refused, (client) => [remedyFor(client)]).flatMap(([remedy, clients]) =>
        describeLegacy(clients).map((client) => ({
          servers: [],
          summary: `a client was refused: ${client}`,
          nextStep: `${remedy}; this message stays for an hour`,
        })),
      );
    },
  },
  'legacy-clients': {
    severity: 'notice',
    rank: 525,
    meaning:
      'An adopted cluster admits clients without TLS or a user of their own. A warning if they need no password.',
    find: perCluster((_, { running, command }) => {
      if (!running.some(({ legacy }) => legacy?.isAdmitted)) return null;
      const isOpen = running.some(({ legacy }) => legacy?.isOpen);
      const clients = describeLegacy(legacyClientsOf(running).filter(({ isRefused }) => !isRefused));
      const access = isOpen
        ? 'clients on the network need no password, and are administrators'
        : 'the user default and clients without TLS still have their earlier access';
      return {
        ...(isOpen && { severity: 'warning' }),
        summary: `${access}: ${clients.length === 0 ? 'none has connected in the last day' : clients.join('; ')}`,
        nextStep: `give them TLS and their own users (docs/redis-migration.md#adopt-a-running-server), and then run ${command('adopt --finish')}`,
      };
    }),
  },
} satisfies Problems<LegacyFields>;
