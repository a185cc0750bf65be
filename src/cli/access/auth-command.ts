import type { Command } from 'commander';
import type { AccessInfo } from '../../client/index.ts';
import { jsonOption } from '../client/arguments.ts';
import type { ClientSession } from '../client/session.ts';
import { counted } from '../counted.ts';
import { change } from './change.ts';
import { watchAnonymous } from './watch-anonymous.ts';

interface OutputOptions {
  readonly json?: true;
}

export function registerAuth(program: Command, session: ClientSession): void {
  const auth = program
    .command('auth')
    .summary('require authentication')
    .description('enable, disable and inspect authentication');

  session
    .addOptions(auth.command('on').alias('enable'))
    .description('require all clients to authenticate; you must log in as an administrator')
    .addHelpText(
      'after',
      `
Create an administrator first, then log in as that user:
  echo "$password" | kvraft user add ada --role admin
  KVRAFT_USER=ada KVRAFT_PASSWORD="$password" kvraft auth on

To find clients that still connect anonymously, run kvraft auth watch first.`,
    )
    .action((_options: object, command: Command) =>
      change(session, command, (access, options) => access.enable(options)),
    );

  session
    .addOptions(auth.command('off').alias('disable'))
    .description('disable authentication, which gives every client full access')
    .action((_options: object, command: Command) =>
      change(session, command, (access, options) => access.disable(options)),
    );

  session
    .addOptions(auth.command('status'))
    .description('show whether authentication is enabled, and the current user')
    .addOption(jsonOption())
    .action(({ json }: OutputOptions, command: Command) =>
      session.run(command, async (client, signal) => {
        const info = await client.access.list({ signal });
        const { isOn: on, user, users, roles } = info;
        await session.write(
          json
            ? `${JSON.stringify({ on, user, users: users.length, roles: roles.length })}\n`
            : statusText(info),
        );
      }),
    );

  session
    .addOptions(auth.command('watch'))
    .description('print the clients that connect anonymously to any server, until Ctrl-C')
    .addOption(jsonOption())
    .action(({ json }: OutputOptions, command: Command) =>
      session.run(command, (client, signal) => watchAnonymous(session, command, { client, signal, json })),
    );
}

const statusText = ({ isOn, user, users, roles }: AccessInfo): string =>
  [
    isOn ? 'on: authentication is required' : 'off: every client has full access',
    user === null ? 'you are not logged in' : `you are ${user}`,
    `${counted(users.length, 'user')}, ${counted(roles.length, 'role')}`,
    '',
  ].join('\n');
