/** Changes the volume of a stopped server for its next stage. Each step can be repeated after a crash. */
import type { Logger } from '../../../base/logger.ts';
import { PRIVATE_FILE } from '../../../base/private-files.ts';
import { replaceFile } from '../../../base/replace-file.ts';
import { invalid } from '../syntax.ts';
import type { Translation } from '../translate.ts';
import type { Volume } from '../volume.ts';
import type { Admission } from './enlistment.ts';
import type { Invitation } from './messages.ts';

const NO_MEMBER = { clusterId: undefined, joins: undefined, addresses: undefined } as const;

/** Precedes every start. Throws if a server with data of its own has been given a `replicaof`. */
export function prepareVolume(volume: Volume, { replication }: Translation, logger: Logger): void {
  const { stage, invitation, follows } = volume.member;
  const hasPrimary = replication.primary !== null;
  if (hasPrimary && volume.has('loading')) volume.discardLoad();
  const isUnused = volume.record.version === 0 && volume.has('unchanged');
  if (hasPrimary && stage === 'alone' && volume.isLoaded && !isUnused)
    throw invalid(
      `replicaof: this server has data of its own in ${volume.volume}, which joining another cluster would replace: remove replicaof, or to give that data up, move that directory away, and with it any snapshot or append-only file`,
    );
  const isEmpty = hasPrimary && (stage === 'alone' || (stage === 'member' && !volume.isLoaded));
  if (stage !== 'leaving' && stage !== 'waiting' && !isEmpty) return;
  volume.clearData(stage === 'leaving');
  if (hasPrimary || invitation !== undefined || follows !== undefined) {
    logger.info(
      {},
      'starting an empty cluster of one, which only answers probes until this server has joined the real one',
    );
    return volume.updateMember({ ...NO_MEMBER, stage: 'waiting' });
  }
  // Without its `replicaof`, a server that has never joined is a primary.
  volume.forgetSync();
  volume.updateMember({ ...NO_MEMBER, stage: 'alone', host: undefined, replaces: [] });
}

/** Replaces the placeholder with the identity that a cluster expects. */
export async function prepareToJoin(
  volume: Volume,
  { files: names }: Translation,
  { secret, token, loaded, replaces }: Invitation,
  admission: Admission,
): Promise<void> {
  const { files } = await volume.compare(names);
  volume.clearData(false);
  replaceFile(volume.secretFile, secret, PRIVATE_FILE);
  replaceFile(volume.tokenFile, token, PRIVATE_FILE);
  volume.recordSync({ files, names, version: null, isWriteBack: false, loaded, foundedAtMs: undefined });
  const { clusterId } = admission.joins;
  volume.updateMember({
    ...admission,
    stage: 'joining',
    clusterId,
    replaces: [...new Set([...volume.member.replaces, ...replaces])].filter((id) => id !== clusterId),
  });
}
