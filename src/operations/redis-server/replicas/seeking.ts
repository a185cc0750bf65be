/** A server that only has a placeholder gets an invitation, and an identity in that cluster. */
import { KvraftError, messageOf } from '../../../common/errors.ts';
import { addressText } from '../../../replication/net/tcp-sockets.ts';
import type { Endpoint } from '../../../server/protocols/redis/cluster-view.ts';
import { openSecret } from '../../../server/security/cluster-secret.ts';
import { fileToLoad } from '../redis-files.ts';
import { invalid } from '../syntax.ts';
import { Contact } from './contact.ts';
import { stepFor } from './decisions.ts';
import { askToJoin } from './enlistment.ts';
import type { LocalMember } from './local-member.ts';
import type { Description, Invitation } from './messages.ts';
import { laterChanges } from './position.ts';
import { prepareToJoin } from './volume-stages.ts';

/** The replica's files have changes that the cluster lacks. Only the operator can choose. */
export class NewerData extends KvraftError {}

export class Seeking {
  /** Why the last attempt has failed. */
  obstacle = 'it has only just started';
  readonly #member: LocalMember;
  readonly #needsPassword: boolean;
  /** The cluster whose files have been compared with this server's. */
  #compared = '';

  constructor(member: LocalMember, needsPassword: boolean) {
    this.#member = member;
    this.#needsPassword = needsPassword;
  }

  /** Makes one attempt. Rejects only with `NewerData`. */
  async attempt(): Promise<void> {
    const member = this.#member;
    const { translation, logger } = member.parts;
    const target = translation.replication.primary ?? member.record.follows;
    const obstacles: string[] = [];
    const note = (what: string) => (error: unknown) => {
      if (error instanceof NewerData) throw error;
      obstacles.push(`cannot join ${what}: ${messageOf(error)}`);
      return undefined;
    };
    const fresh = target && (await this.#askAt(target).catch(note(addressText(target))));
    const invitation = fresh ?? member.record.invitation;
    if (invitation !== undefined && !member.isOver) await this.#join(invitation).catch(note('its cluster'));
    if (member.isOver || obstacles.length === 0) return;
    this.obstacle = obstacles.join('; ');
    logger.failed('replicaof', this.obstacle);
  }

  async #askAt(target: Endpoint): Promise<Invitation> {
    const member = this.#member;
    using contact = new Contact(target, member.parts.credentials);
    const other = await contact.ask('describe', {});
    member.noteHost(contact.localHost);
    if (stepFor(member.standingTowards(null), other.standing) !== 'join')
      throw invalid(
        'it has not joined a cluster itself: if this lasts, check that one server has no replicaof',
      );
    if (this.#needsPassword && other.isOpen)
      throw invalid(
        "it has no password, and its users would replace this server's: give both the same requirepass",
      );
    if (this.#compared !== other.standing.clusterId) await this.#compareFiles(other, target);
    this.#compared = other.standing.clusterId;
    const invitation = await contact.ask('join', { endpoints: member.endpoints });
    if (target === member.parts.translation.replication.primary)
      member.remember({ met: { address: addressText(target), serverId: other.standing.serverId } });
    return invitation;
  }

  /** Only files that Redis has written since this server last joined can have other changes. */
  async #compareFiles({ loaded }: Description, target: Endpoint): Promise<void> {
    const { volume, translation, credentials, logger } = this.#member.parts;
    const { directory, files: names, choices, saveRules } = translation;
    const comparison = await volume.compare(names);
    if (comparison.changed.length === 0 || choices.includes(comparison.choices.kvraft)) return;
    const file = await fileToLoad(directory, names, choices, logger);
    const difference = await volume.withTemporaryFiles(() =>
      laterChanges({ file, directory, names }, loaded),
    );
    if (difference === null) return;
    const reason = `the Redis files in ${directory} can be newer than those that the primary has loaded, as after a failover: ${difference}`;
    // Redis leaves the dump of its last full synchronization even without persistence.
    if (saveRules.length === 0 && !names.isAppendOnly) return logger.ignoring('newer files', reason);
    using contact = new Contact(target, credentials);
    await contact.ask('refuse', { host: this.#member.endpoints.host, reason }).catch(() => undefined);
    throw new NewerData(
      'INVALID_CONFIG',
      [
        `${reason}. Choose one:`,
        `  to keep the cluster's data, add --use-data ${comparison.choices.kvraft} to the command of this server for one start`,
        "  to use them instead, and give up all writes since the primary's first start, stop all servers, copy them over the primary's files, move the directory kvraft away on every server, and start again",
      ].join('\n'),
    );
  }

  async #join(invitation: Invitation): Promise<void> {
    const member = this.#member;
    const { volume, translation, logger, restart } = member.parts;
    const secret = openSecret({
      file: null,
      text: invitation.secret,
      source: 'the invitation',
      isRequired: true,
    });
    const admission = await askToJoin(invitation.addresses, { ...(await member.keys), secret }, member.terms);
    if (admission === null || member.isOver) return;
    logger.info(
      { clusterId: admission.joins.clusterId },
      `joining the cluster as server ${admission.serverId}`,
    );
    member.remember({ invitation, settings: member.parts.settings.digests });
    restart(() => prepareToJoin(volume, translation, invitation, admission));
  }
}
