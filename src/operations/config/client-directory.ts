/** Reads a client's directory, such as `clients/admin` from `kvraft init --secure`. */
import { existsSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { misconfigured } from '../../common/errors.ts';
import { decodeText } from '../../common/input/text.ts';
import { parseVariables } from '../../common/input/variables.ts';
import { trimWord } from '../../common/input/words.ts';

export const FILE_VARIABLES = ['KVRAFT_CA', 'KVRAFT_CERT', 'KVRAFT_KEY'];

export interface Context {
  readonly name: string;
  readonly directory: string;
}

/** The variables of a client's directory, with absolute paths. Its file `token` takes precedence. */
export function variablesOf({ name, directory }: Context): Record<string, string> {
  const read = (file: string): string =>
    decodeText(join(directory, file), readFileSync(join(directory, file)));
  const has = (file: string): boolean => existsSync(join(directory, file));
  if (!has('environment'))
    throw misconfigured(
      `context ${name}: ${directory} is not the directory of a cluster or a client, because it has no file "environment"`,
    );
  if (has('token') && trimWord(read('token')) === '')
    throw misconfigured(`context ${name}: ${join(directory, 'token')} is empty`);
  const variables = {
    ...(has('client.pem') && { KVRAFT_CERT: 'client.pem', KVRAFT_KEY: 'client.key' }),
    ...parseVariables(read('environment')),
    ...(has('token') && { KVRAFT_TOKEN: trimWord(read('token')) }),
  };
  return Object.fromEntries(
    Object.entries(variables).map(([key, text]) => [
      key,
      FILE_VARIABLES.includes(key) ? resolve(directory, text) : text,
    ]),
  );
}
