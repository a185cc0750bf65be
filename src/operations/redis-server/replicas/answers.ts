/** Answers the requests of other servers. The Redis port has checked that the caller is allowed to join. */
import { withoutMapping } from '../../../base/loopback.ts';
import { poll } from '../../../base/retry.ts';
import { invalid, messageOf } from '../../../common/errors.ts';
import { supports } from '../../../common/releases.ts';
import type { ServerEndpoints } from '../../../replication/net/server-address.ts';
import { addressText } from '../../../replication/net/tcp-sockets.ts';
import type { ServerAt } from '../../../server/members/announcing.ts';
import type { Contact } from '../../../server/protocols/redis/replication.ts';
import { whyUnreachable } from './contact.ts';
import { recoversForNewcomer, yieldsTo } from './decisions.ts';
import type { LocalMember } from './local-member.ts';
import { parseRequest, type Exchanges, type Invitation } from './messages.ts';

const ENLISTING = { delayMs: 20, timeoutMs: 2_000 } as const;

export class Answers {
  readonly #member: LocalMember;
  readonly #isOpen: () => boolean;
  readonly #delay: () => Promise<void> | null;
  /** The members that have claimed this server, by their cluster and id. */
  readonly #claimants = new Map<string, { readonly clusterId: string; readonly at: readonly ServerAt[] }>();

  constructor(member: LocalMember, isOpen: () => boolean, delay: () => Promise<void> | null) {
    this.#delay = delay;
    this.#member = member;
    this.#isOpen = isOpen;
  }

  async answer(text: string, contact: Contact): Promise<string> {
    const request = parseRequest(text);
    const { settings, volume, logger } = this.#member.parts;
    const reply = (response: Exchanges[typeof request.ask][1]): string => JSON.stringify(response);
    if (this.#member.isOver) throw invalid('it is restarting');
    switch (request.ask) {
      case 'describe': {
        const { standing, addresses } = this.#member;
        return reply({
          standing,
          addresses,
          settings,
          loaded: volume.record.loaded ?? null,
          isOpen: this.#isOpen(),
        });
      }
      case 'join':
        return reply(
          await this.#invite(request.endpoints, contact).catch((error: unknown) => {
            const replica = `${request.endpoints.host}:${request.endpoints.logPort}`;
            logger.failed(
              'replica-refused',
              `the replica at ${replica} got this reason: ${messageOf(error)}`,
            );
            throw error;
          }),
        );
      case 'claim':
        return reply(this.#accept(request.serverId, request.invitation, contact));
      case 'refuse':
        logger.failed('replica-files', `the replica at ${request.host} has not joined: ${request.reason}`, {
          step: request.host.slice(0, 255),
        });
        return reply({});
    }
  }

  async #invite({ host, logPort: port }: ServerEndpoints, contact: Contact): Promise<Invitation> {
    const member = this.#member;
    const { server, volume, credentials, logger } = member.parts;
    if (!supports(server.release, 'assignedVotes'))
      throw invalid('its upgrade is incomplete: run kvraft upgrade --finish there');
    if (contact.isEncrypted !== (credentials.tls !== null))
      throw invalid(
        'only one of the two servers has tls-replication yes with a tls-ca-cert-file: give both the same',
      );
    const cause = await whyUnreachable({ host, port }, credentials);
    if (cause !== null)
      throw invalid(
        `it cannot connect back to this server at ${addressText({ host, port })} (${cause}): open that port to the other servers, or set replica-announce-ip and replica-announce-port`,
      );
    // The new replica would not delay its own clients.
    await this.#delay();
    if (member.isOver || !['alone', 'member'].includes(member.record.stage))
      throw invalid('it has not joined a cluster itself');
    if (recoversForNewcomer(member.standingTowards(null), server.view().voters, member.leaderlessMs)) {
      void member.recover();
      throw invalid('it is restarting');
    }
    logger.succeeded('replica-files', { step: host });
    member.noteHost(withoutMapping(contact.localHost));
    if (member.record.stage === 'alone') {
      volume.updateMember({ stage: 'member', clusterId: member.standing.clusterId });
      server.announce(member.endpoints);
      // The others copy the addresses of the first entry, so this one must not be that of the LogPort.
      await poll(() => member.enlist(), ENLISTING);
    }
    return member.invitation;
  }

  #accept(claimant: number, invitation: Invitation, contact: Contact): Exchanges['claim'][1] {
    const member = this.#member;
    const { standing } = member;
    if (!yieldsTo(standing, invitation)) throw invalid('it belongs to another cluster');
    member.noteHost(withoutMapping(contact.localHost));
    if (standing.stage === 'waiting') {
      const { clusterId } = invitation;
      this.#claimants.set(`${clusterId} ${claimant}`, {
        clusterId,
        at: invitation.addresses.filter(({ id }) => id === claimant),
      });
      member.remember({ invitation });
      const addresses = [...this.#claimants.values()].flatMap((each) =>
        each.clusterId === clusterId ? each.at : [],
      );
      return { claimants: this.#claimants.size, addresses };
    }
    member.parts.logger.warn(
      { clusterId: invitation.clusterId },
      `server ${claimant} has shown that this server belongs to an existing cluster: joining it`,
    );
    member.startOver(true, { invitation, replaces: [...standing.replaces, standing.clusterId] });
    return { claimants: 0, addresses: [] };
  }
}
