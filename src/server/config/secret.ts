/** The cluster secret of a configuration. Commands and `kvraft/raft` read it without the other settings. */
import { ConfigFields, Variables, type Environment } from './fields.ts';
import { readSettings, type ExplicitSettings } from './settings.ts';

/** The shared secret with which servers authenticate one another, independently of certificates. */
export interface SecretConfig {
  /** The absolute path of the secret file, or null if the configuration contains the secret itself. */
  readonly file: string | null;
  readonly text: string;
  /** The source of the secret, as named in messages. */
  readonly source: string;
  /** Whether servers reject peers that do not know the secret. */
  readonly isRequired: boolean;
}

/** Returns null if no secret is configured. A caller that has already read the settings passes them. */
export function parseSecret(
  top: ConfigFields,
  explicit: ExplicitSettings = readSettings(top, [
    'clusterSecret',
    'clusterSecretFile',
    'clusterSecretRequired',
  ]),
): SecretConfig | null {
  const { clusterSecret: text = '', clusterSecretFile: file, clusterSecretRequired } = explicit;
  const isRequired = clusterSecretRequired !== false;
  if (text !== '' && file !== undefined)
    throw top.fault('clusterSecretFile', 'conflicts with clusterSecret: set only one of them');
  if (text !== '') return { file: null, text, source: 'clusterSecret', isRequired };
  if (file !== undefined) return { file, text, source: `clusterSecretFile: ${file}`, isRequired };
  if (clusterSecretRequired === true)
    top.warn('clusterSecretRequired', 'has no effect without clusterSecretFile or clusterSecret');
  return null;
}

/** Reads the secret from the environment, for callers without a configuration. */
export const secretOfEnvironment = (environment: Environment): SecretConfig | null =>
  parseSecret(new ConfigFields('the environment', '', {}, new Variables(environment)));
