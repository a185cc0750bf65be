/** Decides what an installation's files are after a bundle is installed. An older bundle never undoes a later change. */
import { basename } from 'node:path';
import { applyEdits, modify, parse } from 'jsonc-parser';
import { invalid } from '../../common/errors.ts';
import { parseVariables, withVariables } from '../../common/input/variables.ts';
import { trimWord } from '../../common/input/words.ts';
import { certificatesIn } from '../../common/tls/certificates.ts';
import { RECORD_FILE } from '../../server/members/cluster-record.ts';
import { SECRET_FILE, type Files } from '../config/new-config.ts';
import { secretsOf } from '../../server/security/cluster-secret.ts';
import { KEYS_VERSION_FILE } from '../../server/security/key-store.ts';
import { textIn, type Bundle } from './bundle.ts';

export interface Merged {
  /** One character per byte. An installed file that is missing here is left as it is. */
  readonly files: Files;
  readonly removed: readonly string[];
  /** What the operator may not expect. */
  readonly notes: readonly string[];
}

/** The fingerprints of the CAs that a rotation has withdrawn from a bundle. They identify a machine that has missed the rotation. */
export const RETIRED_CAS_FILE = 'retired-cas';

export const bytesOf = (text: string): string => Buffer.from(text).toString('latin1');
const versionOf = (files: Files): number => Number(files[KEYS_VERSION_FILE]) || 0;

const settingsIn = (files: Files): Record<string, unknown> =>
  Object(parse(textIn(files, 'config.json'))) as Record<string, unknown>;

function secretsIn(files: Files): string[] {
  const { clusterSecret: text, clusterSecretFile: file } = settingsIn(files);
  if (typeof text === 'string') return secretsOf(text);
  return secretsOf(textIn(files, typeof file === 'string' ? basename(file) : SECRET_FILE));
}

const sharesSecret = (installed: Files, files: Files): boolean =>
  !new Set(secretsIn(files)).isDisjointFrom(new Set(secretsIn(installed)));

/** Whether both directories have CAs, and none in common, even among those that the bundle had earlier. */
export const hasOtherCa = (installed: Files, files: Files): boolean => sharesCa(installed, files) === false;

/** Whether the commands of a cluster's directory keep both directories up to date. They can replace all secrets at once. */
export const isManagedAlike = (installed: Files, files: Files): boolean =>
  KEYS_VERSION_FILE in installed && sharesCa(installed, files) === true;

/** Whether the bundle would cut an installed server off from its peers, or bring keys that its configuration does not use. */
export function hasOtherSecret(installed: Files, files: Files): boolean {
  if (!('config.json' in installed) || sharesSecret(installed, files)) return false;
  const isManaged = KEYS_VERSION_FILE in files || KEYS_VERSION_FILE in installed;
  if (isManaged) return sharesCa(installed, files) === null;
  return secretsIn(installed).length > 0 && secretsIn(files).length > 0 && !hasOtherCa(installed, files);
}

/** Null unless both directories have CAs. */
function sharesCa(installed: Files, files: Files): boolean | null {
  const [before, after] = [installed, files].map((each) => {
    try {
      return 'ca.pem' in each
        ? certificatesIn(textIn(each, 'ca.pem')).map(({ fingerprint256 }) => fingerprint256)
        : [];
    } catch {
      if (each === installed) return [];
      throw invalid('ca.pem in the bundle contains no PEM certificate, or a truncated one');
    }
  }) as [string[], string[]];
  if (before.length === 0 || after.length === 0) return null;
  return [...after, ...textIn(files, RETIRED_CAS_FILE).split(/\s+/)].some((each) => before.includes(each));
}

export const isOutdated = (installed: Files, { files }: Bundle): boolean =>
  versionOf(files) < versionOf(installed);

export function mergeFiles(installed: Files, bundle: Bundle): Merged {
  const { files, serverId, isInPlace } = bundle;
  if (isOutdated(installed, bundle))
    return {
      files: {},
      removed: [],
      notes: ['keeping the installed files, because they are newer than the bundle'],
    };
  const environment = environmentAfter(installed, bundle);
  // The service user can add links to its directory, whose targets root must not copy.
  if (isInPlace) return { files: { environment }, removed: [], notes: [] };
  if (serverId === null) return { files: { ...files, environment }, removed: [], notes: [] };
  const isNewCluster = hasOtherCa(installed, files);
  const config = isNewCluster || !('config.json' in installed) ? null : mergeConfig(installed, files);
  const { [RECORD_FILE]: record, ...others } = files;
  // The server keeps its own record up to date. Only the bundles for a restore come with an unrelated secret.
  const isRestore = !sharesSecret(installed, files);
  const keepsRecord = RECORD_FILE in installed && !isNewCluster && !isRestore;
  return {
    files: {
      ...others,
      environment,
      ...(config !== null && { 'config.json': config.text }),
      ...(record !== undefined && !keepsRecord && { [RECORD_FILE]: record }),
    },
    removed: record === undefined && isNewCluster && RECORD_FILE in installed ? [RECORD_FILE] : [],
    notes: config?.notes ?? [],
  };
}

/** In a takeover, the bundle's files replace all of the same name. The earlier configuration stays as a copy. */
export function takeoverFiles(installed: Files, bundle: Bundle): Files {
  const environment = environmentAfter(installed, bundle);
  if (bundle.isInPlace) return { environment };
  const { 'config.json': earlier } = installed;
  return { ...(earlier !== undefined && { 'config.json.old': earlier }), ...bundle.files, environment };
}

function environmentAfter(installed: Files, { files, serverId, isInPlace }: Bundle): string {
  const variables = {
    ...parseVariables(textIn(files, 'environment')),
    ...(serverId !== null && { KVRAFT_ID: String(serverId) }),
    // The operator may have replaced only the token's file. A conversion in place keeps the variables that are in use.
    ...(serverId === null &&
      'token' in files &&
      !isInPlace && { KVRAFT_TOKEN: trimWord(textIn(files, 'token')) }),
  };
  return bytesOf(withVariables(textIn(installed, 'environment'), variables));
}

/** The bundle provides the servers. The other settings stay, because the operator edits those on the machine. */
function mergeConfig(
  installed: Files,
  files: Files,
): { readonly text: string; readonly notes: readonly string[] } {
  const text = textIn(installed, 'config.json');
  const [before, after] = [settingsIn(installed), settingsIn(files)];
  const differing = Object.keys({ ...before, ...after }).filter(
    (name) => JSON.stringify(before[name]) !== JSON.stringify(after[name]),
  );
  const kept = differing.filter((name) => name !== 'servers');
  const formattingOptions = { insertSpaces: true, tabSize: 2 };
  return {
    text: differing.includes('servers')
      ? bytesOf(applyEdits(text, modify(text, ['servers'], after['servers'], { formattingOptions })))
      : (installed['config.json'] ?? ''),
    notes:
      kept.length === 0
        ? []
        : [
            `keeping the installed settings ${kept.join(', ')}, which differ in the bundle; to use the bundle's, delete config.json first`,
          ],
  };
}
