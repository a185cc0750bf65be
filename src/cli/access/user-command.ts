import type { Command } from 'commander';
import { invalid, KvraftError } from '../../common/errors.ts';
import { databaseCount } from '../../client/databases.ts';
import type { AccessInfo, Bytes, Client, UserInfo } from '../../client/index.ts';
import { bytesText } from '../../client/input.ts';
import { Permissions, type RedisFacts } from '../../state/access/permissions.ts';
import type { PermissionLevel } from '../../api/access-change.ts';
import { jsonOption } from '../keys/arguments.ts';
import { runOnKeys } from '../keys/command-keys.ts';
import { databaseOption } from '../keys/key-naming.ts';
import type { ClientSession } from '../connection/session.ts';
import { counted } from '../../base/counted.ts';
import { exitCodes } from '../../common/exit-codes.ts';
import { readNewPassword } from '../terminal/secret-input.ts';
import { tableOf } from '../terminal/table.ts';
import { change, changeCommand, collect } from './change.ts';
import { liftOption } from './role-editor.ts';

interface AddOptions {
  readonly role?: readonly string[];
  readonly password: boolean;
}

const permissions: readonly PermissionLevel[] = ['read', 'write', 'manage'];

const PASSWORD_HELP = `
The password is read from standard input, or prompted for on a terminal:
  echo "$password" | kvraft user`;

export function registerUser(program: Command, session: ClientSession): void {
  const user = program.command('user').summary('manage users').description('manage users');

  changeCommand(session, user, 'add')
    .description('create a user')
    .argument('<name>')
    .option('--role <role>', 'role to grant, such as admin; can be repeated', collect)
    .option('--no-password', 'set no password, for a user who authenticates with a token or certificate')
    .addHelpText('after', `${PASSWORD_HELP} add ada --role admin`)
    .action(async (name: string, { role = [], password }: AddOptions, command: Command) => {
      const given = password ? await readNewPassword(name) : null;
      return change(session, command, `create the user ${name}`, ({ access }, options) =>
        access.setUser(name, { password: given, roles: role, ifAbsent: true, ...options }),
      );
    });

  changeCommand(session, user, 'roles')
    .description("replace a user's roles")
    .argument('<name>')
    .argument('[role...]')
    .addOption(liftOption())
    .action((name: string, roles: string[], _options: object, command: Command) =>
      change(
        session,
        command,
        `give the user ${name} ${roles.length === 0 ? 'no role' : `only the roles ${roles.join(', ')}`}`,
        ({ access }, options) => access.setUser(name, { roles, ifPresent: true, ...options }),
      ),
    );

  changeCommand(session, user, 'password')
    .alias('passwd')
    .description("change a user's password; all users can change their own")
    .argument('<name>')
    .addHelpText('after', `${PASSWORD_HELP} password ada`)
    .action(async (name: string, _options: object, command: Command) => {
      const password = await readNewPassword(name);
      return change(session, command, `change the password of ${name}`, ({ access }, options) =>
        access.setUser(name, { password, ifPresent: true, ...options }),
      );
    });

  changeCommand(session, user, 'remove')
    .alias('delete')
    .description("remove a user and revoke the user's tokens")
    .argument('<name>')
    .action((name: string, _options: object, command: Command) =>
      change(session, command, `remove the user ${name}, and revoke its tokens`, ({ access }, options) =>
        access.removeUser(name, options),
      ),
    );

  session
    .addOptions(user.command('list'))
    .description('list users; non-administrators see only themselves')
    .addOption(jsonOption())
    .action(({ json }: { readonly json?: true }, command: Command) =>
      session.run(command, async (client, signal) => {
        const { users } = await client.access.list({ signal });
        if (json) return session.write(`${JSON.stringify({ users })}\n`);
        await session.write(tableOf([['user', 'roles', 'credentials'], ...users.map(rowOf)]));
      }),
    );

  session
    .addOptions(user.command('may').alias('check'))
    .description('check whether a user is allowed to read, write or manage a key; exit code 1 if not')
    .argument('<name>')
    .argument('<permission>', permissions.join(', '))
    .argument('<key>')
    .addOption(databaseOption())
    .addOption(jsonOption())
    .action(
      (name: string, right: string, key: string, { json }: { readonly json?: true }, command: Command) =>
        runOnKeys(session, command, async (client, signal, keys) => {
          const access = await client.access.list({ signal });
          const hasRules = access.roles.some(({ rules }) => rules !== undefined);
          const facts = hasRules ? await redisFactsOf(client) : undefined;
          const isAllowed = permissionsOf(access, name, facts).may(
            rightOf(right),
            bytesText(keys.key(key), 'a key'),
          );
          await session.write(
            `${json ? JSON.stringify({ isAllowed }) : `${name} may ${isAllowed ? '' : 'not '}${right} ${key}`}\n`,
          );
          return isAllowed ? exitCodes.done : exitCodes.failed;
        }),
    );
}

function rowOf({ name, roles, hasPassword, acceptsAnyPassword, isOff, tokens }: UserInfo): string[] {
  const methods = [
    ...(hasPassword ? [acceptsAnyPassword ? 'any password' : 'password'] : []),
    ...(tokens.length > 0 ? [counted(tokens.length, 'token')] : []),
  ];
  return [name, roles.join(', ') || '-', isOff ? 'disabled' : methods.join(', ') || 'certificate'];
}

function rightOf(text: string): PermissionLevel {
  const right = permissions.find((each) => each === text);
  if (right !== undefined) return right;
  throw invalid(`unknown permission ${text}: use one of ${permissions.join(', ')}`);
}

/** The table of commands is loaded only if a role has rules. */
async function redisFactsOf(client: Client): Promise<RedisFacts> {
  const { allDescriptions } = await import('../../state/redis/descriptions.ts');
  const count = await databaseCount(client);
  return { databases: () => count, describe: (command) => allDescriptions().get(command) };
}

function permissionsOf(
  { users, roles }: AccessInfo,
  name: string,
  facts: RedisFacts | undefined,
): Permissions {
  const user = users.find((each) => each.name === name);
  if (user === undefined) throw new KvraftError('NOT_FOUND', `user ${JSON.stringify(name)} does not exist`);
  const prefixText = (prefix: Bytes): string => bytesText(prefix, 'a prefix');
  const grants = roles
    .filter((role) => user.roles.includes(role.name))
    .map(({ read, write, manage, ranges = [], rules = [] }) => ({
      rules: rules.map(prefixText),
      read: read.map(prefixText),
      write: write.map(prefixText),
      manage: manage.map(prefixText),
      ranges: ranges.map(({ right, start, end }) => ({
        right,
        start: prefixText(start),
        end: end === null ? null : prefixText(end),
      })),
    }));
  return new Permissions(grants, facts);
}
