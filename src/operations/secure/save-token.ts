import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { withVariables } from '../../common/input/variables.ts';
import { hashOfToken } from '../../common/token.ts';
import { stopsBefore } from '../change.ts';
import { refused } from '../refused.ts';
import { readText } from './bundles.ts';
import { clientDirectory, replace } from './cluster-directory.ts';
import type { LocatedCluster } from './managed-cluster.ts';

/** Writes a token to both files of a client's directory that have it. It needs no running cluster. */
export function saveToken(located: LocatedCluster, user: string, token: string): void {
  const directory = clientDirectory(located.root, user);
  if (!existsSync(join(directory, 'environment')))
    throw refused(`${directory} is not the directory of a client`);
  const { id } = hashOfToken(token) ?? {};
  if (id === undefined)
    throw refused(
      'standard input has no token: pipe kvraft token create or kvraft token recover into this command',
    );
  if (stopsBefore(located, `save the token ${id} in ${directory}`)) return;
  replace(directory, 'token', token);
  replace(
    directory,
    'environment',
    withVariables(readText(directory, 'environment'), { KVRAFT_TOKEN: token }),
  );
  located.reporter.info(`saved the token ${id} in ${directory}`);
}
