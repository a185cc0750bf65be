/** Answers the requests of other servers. The Redis port has checked that the caller is allowed to join. */
import { invalid, messageOf } from '../../../common/errors.ts';
import { addressText } from '../../../replication/net/tcp-sockets.ts';
import { FRESH_MS, type Joiner } from '../joiner/joiner.ts';
import { hasCluster } from '../joiner/standing.ts';
import type { Contacts } from './contacts.ts';
import type { LocalMember } from './local-member.ts';
import type { Description, Exchanges, Introduction, Invitation, Request } from './messages.ts';

/** Bounds what administrators can make a server remember. A cluster has fewer members. */
const CALLERS_MAX = 64;

export interface AnswerParts {
  readonly member: LocalMember;
  readonly joiner: Joiner;
  readonly contacts: Contacts;
  /** Why no replica can join now, or an empty string. */
  readonly whyClosed: () => string;
}

export class Answers {
  /** The last invitation that an empty server has accepted, until it has restarted with it. */
  claim: Invitation | undefined;
  readonly #parts: AnswerParts;
  /** When each run of an empty server has first and last asked to join, and when this server has last reached it. */
  readonly #applicants = new Map<string, Record<'firstMs' | 'lastMs' | 'reachedMs', number>>();

  constructor(parts: AnswerParts) {
    this.#parts = parts;
  }

  /** The number of empty servers that are asking to join. One that has restarted must not count twice, so their times must overlap. */
  get applicants(): number {
    const nowMs = this.#parts.member.parts.clock.monotonicMs();
    for (const [key, { reachedMs }] of this.#applicants)
      if (nowMs - reachedMs > FRESH_MS) this.#applicants.delete(key);
    const all = [...this.#applicants.values()];
    const askingAt = (atMs: number): number =>
      all.filter(({ firstMs, lastMs }) => firstMs <= atMs && atMs <= lastMs).length;
    return Math.max(0, ...all.map(({ firstMs }) => askingAt(firstMs)));
  }

  /** `localHost` is the address at which the caller has reached this server. Rejects with a `KvraftError`. */
  async answer(request: Request, localHost: string): Promise<Exchanges[Request['ask']][1]> {
    const { member } = this.#parts;
    if (member.isOver) throw invalid('it is restarting');
    if (member.record.stage !== 'member' && member.parts.config.primary === null) member.noteHost(localHost);
    switch (request.ask) {
      case 'describe':
        return this.#describe(request.from);
      case 'join':
        return this.#invite(request, localHost);
      case 'keys':
        if (member.record.stage !== 'member') throw invalid('it has not joined a cluster itself');
        return member.invitation;
      case 'claim':
        this.#accept(request.serverId, request.invitation);
        return { claimants: 0, addresses: [] };
      case 'refuse': {
        const message = `the replica at ${request.host} has not joined: ${request.reason}`;
        member.parts.logger.failed('replica-files', message, { step: request.host.slice(0, 255) });
        return {};
      }
    }
  }

  #describe(from: Introduction | undefined): Description {
    const { member, joiner, contacts } = this.#parts;
    const { settings, volume, isOpen } = member.parts;
    const { introduction, addresses } = member;
    const callers = joiner
      .answers(introduction)
      .flatMap(({ answer: { address: _address, isSource: _isSource, isCaller, at, ...standing }, ageMs }) =>
        isCaller === true && at !== undefined && ageMs <= FRESH_MS
          ? { standing: { at, ...standing }, ageMs }
          : [],
      );
    const description = {
      standing: { ageMs: introduction.isUnused ? 0 : null, ...introduction },
      ...{ addresses, callers, settings: settings(), loaded: volume.loaded, isOpen: isOpen() },
    };
    if (from !== undefined && callers.length < CALLERS_MAX) contacts.hear(from, 0, 'caller');
    joiner.check();
    return description;
  }

  async #invite({ endpoints, run = '' }: Exchanges['join'][0], localHost: string): Promise<Invitation> {
    const { member, joiner, whyClosed } = this.#parts;
    const { network, clock, logger } = member.parts;
    const { host, logPort: port } = endpoints;
    const address = addressText({ host, port });
    const lastMs = clock.monotonicMs();
    const cause = await network.whyUnreachable({ host, port });
    if (cause !== null) {
      const reason = `it cannot connect back to this server at ${address} (${cause}): open that port to the other servers, or set replica-announce-ip and replica-announce-port`;
      logger.failed('replica-refused', `the replica at ${address} got this reason: ${reason}`);
      throw invalid(reason);
    }
    logger.succeeded('replica-files', { step: host });
    const key = `${address} ${run}`;
    const { firstMs = lastMs } = this.#applicants.get(key) ?? {};
    if (this.#applicants.size < CALLERS_MAX)
      this.#applicants.set(key, { firstMs, lastMs, reachedMs: clock.monotonicMs() });
    joiner.check();
    if (member.isOver || !hasCluster(member.local)) throw invalid('it has not joined a cluster itself');
    // The new replica would serve what this server does not.
    if (whyClosed() !== '') throw invalid(whyClosed());
    member.noteHost(localHost);
    if (member.record.stage === 'alone') member.becomeMember();
    // The others copy the addresses of the first entry, so this one must not be that of the LogPort.
    if (member.local.entries.length === 0 && !(await member.enlist().catch(refuse)))
      throw invalid('it is recording its own address');
    return member.invitation;
  }

  #accept(claimant: number, invitation: Invitation): void {
    const { member, joiner } = this.#parts;
    const own = member.local;
    const { clusterId, replaces, addresses } = invitation;
    if (own.stage === 'waiting') {
      // Another cluster must not keep this server from one that can admit it.
      const isLed = joiner
        .answers(own)
        .some(({ answer }) => answer.clusterId === own.invitedTo && answer.hasLeader === true);
      if (clusterId === own.invitedTo || replaces.includes(own.invitedTo ?? '') || !isLed)
        member.remember({ invitation });
      return;
    }
    const at = addresses.find(({ id }) => id === claimant);
    // Two clusters could otherwise take a joining server from each other without end.
    if (!own.isUnused || own.stage === 'joining' || clusterId === own.clusterId || at === undefined)
      throw invalid('it belongs to another cluster');
    this.claim = invitation;
    const address = { host: at.host, port: at.logPort };
    joiner.hear('claim', {
      stage: 'member',
      serverId: claimant,
      clusterId,
      replaces,
      isUnused: false,
      address,
      isSource: true,
    });
    joiner.check();
  }
}

function refuse(error: unknown): never {
  throw invalid(messageOf(error));
}
