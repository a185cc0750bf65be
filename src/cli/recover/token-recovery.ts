import { existsSync } from 'node:fs';
import type { Command } from 'commander';
import { KvraftError } from '../../common/errors.ts';
import { makeToken } from '../../common/token.ts';
import { askAdmin } from '../../replication/net/admin-client.ts';
import type { TokenRequest, TokenResponse } from '../../server/admin/key-requests.ts';
import { serverAddress } from '../../server/config/addresses.ts';
import { readConfig } from '../../server/config/config.ts';
import { openClusterKeys } from '../../server/security/cluster-secret.ts';
import { ADMIN } from '../../state/access/access.ts';
import { localServer } from '../../operations/install/installation.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { configOption } from '../program/options.ts';
import { ownId } from '../../operations/config/own-id.ts';

const TIMEOUT_MS = 30_000;

/** Adds `recover` to the command `token`. It needs a server's files, so the client's package does not have it. */
export function registerTokenRecovery(program: Command): void {
  const group = program.commands.find((command) => command.name() === 'token') as Command;
  withExitCodes(group.command('recover'), {
    ...basicExitCodes,
    4: 'the server does not respond',
    5: 'the outcome is unknown',
  })
    .description(
      "replace an administrator's lost token, as root on a server's machine: print a new token, and revoke the user's others",
    )
    .argument('[user]', 'the administrator, which is created if needed', ADMIN)
    .addOption(configOption())
    .option('--keep', "keep the user's other tokens")
    .addHelpText(
      'after',
      '\nExample:\n  ssh 10.0.0.10 sudo kvraft token recover > token &&\n    mv token kvraft-cluster/clients/admin/',
    )
    .action(recover);
}

async function recover(
  user: string,
  options: { readonly config: string; readonly keep?: true },
  command: Command,
): Promise<void> {
  const { file, environment } = localServer(
    options.config,
    command.getOptionValueSource('config') === 'default',
  );
  if (!existsSync(file) && command.getOptionValueSource('config') === 'default')
    throw new KvraftError(
      'INVALID_CONFIG',
      "this machine has no server: run the command on one that has, or name a server's configuration with --config",
    );
  const config = readConfig(file, { environment });
  const id = ownId('server', config.servers, environment);
  const own = config.servers.find((server) => server.id === id);
  if (own === undefined) throw new KvraftError('INVALID_CONFIG', `${file} has no server ${id}`);
  const address = { ...serverAddress(own, await openClusterKeys(config)), timeoutMs: TIMEOUT_MS };
  const token = makeToken();
  const request: TokenRequest = { user, id: token.id, hash: token.hash, keeps: options.keep === true };
  const response = (await askAdmin(address, {
    ask: 'admin-token',
    ...request,
  })) as Partial<TokenResponse> | null;
  if (response === null)
    throw new KvraftError('UNREACHABLE', `server ${id} is starting: repeat the command`, { retryable: true });
  const { refusal = 'it runs a version before 0.5.0: restart it with --admin-token', revoked = [] } =
    response;
  if (response.isUnknown === true)
    throw new KvraftError(
      'TIMEOUT',
      `server ${id} may have revoked the old tokens: ${refusal}; repeat the command`,
      {
        outcome: 'unknown',
      },
    );
  if (refusal !== '')
    throw new KvraftError('INVALID_ARGUMENT', `server ${id} has not replaced the token: ${refusal}`);
  console.log(token.text);
  console.error(
    `created the token ${token.id} for ${user}${revoked.length === 0 ? '' : `, and revoked ${revoked.join(', ')}`}`,
  );
}
