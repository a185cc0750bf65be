import { resolve } from 'node:path';
import { ConfigFields, type TopFields } from './config-fields.ts';
import { Variables, type Environment } from './config-variables.ts';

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

/** Returns null if no secret is configured. Relative paths are resolved against `directory`. */
export function parseSecret(top: TopFields, directory: string): SecretConfig | null {
  const text = top.text('clusterSecret', '');
  const path = top.path('clusterSecretFile', '');
  const isRequired = top.flag('clusterSecretRequired', true);
  if (text !== '' && path !== '')
    throw top.fault('clusterSecretFile', 'conflicts with clusterSecret: set only one of them');
  if (text !== '') return { file: null, text, source: 'clusterSecret', isRequired };
  if (path === '') return null;
  const file = resolve(directory, path);
  return { file, text: '', source: `clusterSecretFile: ${file}`, isRequired };
}

/**
 * Reads the secret from the environment, for callers without a configuration. Relative paths are resolved
 * against the working directory.
 */
export const secretOfEnvironment = (environment: Environment): SecretConfig | null =>
  parseSecret(new ConfigFields('the environment', '', {}, new Variables(environment)), '');
