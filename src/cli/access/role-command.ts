import type { Command } from 'commander';
import { convertRole } from '../../api/wire/access-page.ts';
import { lineText } from '../../base/escape.ts';
import type { Bytes, RangeInfo, RoleInfo } from '../../client/index.ts';
import { jsonOption } from '../keys/arguments.ts';
import { runOnKeys } from '../keys/command-keys.ts';
import { databaseOption, type KeyNaming } from '../keys/key-naming.ts';
import { jsonBytes } from '../keys/output.ts';
import type { ClientSession } from '../connection/session.ts';
import { tableOf } from '../terminal/table.ts';
import { change, changeCommand, collect } from './change.ts';
import { liftOption } from './role-editor.ts';

interface SetOptions {
  readonly read?: readonly string[];
  readonly write?: readonly string[];
  readonly manage?: readonly string[];
  readonly backup?: boolean;
  readonly deny?: readonly string[];
  readonly allow?: readonly string[];
  readonly rule?: readonly string[];
}

export function registerRole(program: Command, session: ClientSession): void {
  const role = program
    .command('role')
    .summary('manage roles')
    .description('manage roles and their permissions');

  addSet(session, role, 'add').description('create a role');
  addSet(session, role, 'set')
    .addOption(liftOption())
    .description('create a role, or replace all permissions of an existing role');

  changeCommand(session, role, 'remove')
    .alias('delete')
    .description('remove a role and revoke it from all users')
    .argument('<name>')
    .addOption(liftOption())
    .action((name: string, _options: object, command: Command) =>
      change(
        session,
        command,
        `remove the role ${name}, and revoke it from all users`,
        ({ access }, options) => access.removeRole(name, options),
      ),
    );

  session
    .addOptions(role.command('list'))
    .description('list roles and their permissions; non-administrators see only their own roles')
    .addOption(databaseOption('show only the permissions within this Redis database'))
    .addOption(jsonOption())
    .action(({ json }: { readonly json?: true }, command: Command) =>
      runOnKeys(session, command, async (client, signal, keys) => {
        const { roles: all } = await client.access.list({ signal });
        const roles = keys.database === undefined ? all : all.map((each) => withinDatabase(each, keys));
        if (json) return session.write(`${JSON.stringify({ roles: roles.map(roleJson) })}\n`);
        await session.write(roleTable(roles));
      }),
    );
}

function addSet(session: ClientSession, role: Command, verb: 'add' | 'set'): Command {
  return changeCommand(session, role, verb)
    .argument('<name>')
    .option('--read <prefix>', 'allow reading keys with this prefix; can be repeated', collect)
    .option('--write <prefix>', 'allow reading and writing keys with this prefix', collect)
    .option(
      '--manage <prefix>',
      'with an empty prefix, allow everything, including managing users; otherwise the same as --write',
      collect,
    )
    .option('--backup', 'allow taking backups, which contain all keys')
    .option(
      '--deny <command>',
      "refuse this Redis command to the role's users, whatever their other roles allow",
      collect,
    )
    .option('--allow <command>', 'allow this administrative Redis command, such as latency', collect)
    .option('--rule <rule>', 'add a Redis ACL rule for keys, channels or commands, in all databases', collect)
    .addOption(
      databaseOption('apply --read and --write to the names in this Redis database').conflicts('manage'),
    )
    .addHelpText(
      'after',
      `
An empty prefix matches all keys.

Examples:
  kvraft role set reader --read ''
  kvraft role set app --read config/ --write sessions/
  kvraft role set mailer --db 0 --write bull:mail:
  kvraft role set queues --write redis/ --deny flushall --deny keys
  kvraft role set reports --rule '%R~*:totals' --rule +@read --rule=-keys
  kvraft role set backup --backup`,
    )
    .action(
      (
        name: string,
        { read = [], write = [], manage = [], backup = false, deny = [], allow = [], rule = [] }: SetOptions,
        command: Command,
      ) =>
        change(
          session,
          command,
          `${verb} the role ${name}`,
          async ({ access }, options, keys) => {
            const stored = (prefixes: readonly string[]): string[] =>
              prefixes.map((each) => keys.prefix(each));
            const grants = { read: stored(read), write: stored(write), manage: stored(manage) };
            await access.setRole(name, { ...grants, backup, deny, allow, rules: rule, ...options });
            await keys.hint();
          },
          { onlyCreates: verb === 'add' },
        ),
    );
}

/** The permissions of a role on the keys of one database. A prefix that covers the whole database becomes empty. */
function withinDatabase({ ranges = [], ...role }: RoleInfo, naming: KeyNaming): RoleInfo {
  const named = (prefixes: readonly Bytes[]): Bytes[] =>
    prefixes.flatMap((prefix) => {
      if (naming.contains(prefix)) return [naming.nameOf(prefix)];
      return typeof prefix === 'string' && naming.base.startsWith(prefix) ? [''] : [];
    });
  const isBefore = (key: Bytes): boolean => Buffer.compare(Buffer.from(key), Buffer.from(naming.base)) <= 0;
  const parts = ranges
    .filter(
      ({ start, end }) => (isBefore(start) || naming.contains(start)) && (end === null || !isBefore(end)),
    )
    .map(({ right, start, end }) => ({
      right,
      start: isBefore(start) ? '' : naming.nameOf(start),
      end: end !== null && naming.contains(end) ? naming.nameOf(end) : null,
    }));
  return {
    ...role,
    read: named(role.read),
    // An empty prefix under `manage` means an administrator, and any other only allows writing.
    write: named([...role.write, ...role.manage.filter((prefix) => prefix !== '')]),
    manage: role.manage.filter((prefix) => prefix === ''),
    ...(parts.length > 0 && { ranges: parts }),
  };
}

/** The columns that appear only if a role uses them. A cell is undefined for a role that does not. */
const OPTIONAL_COLUMNS: Readonly<Record<string, (role: RoleInfo) => string | undefined>> = {
  ranges: ({ ranges }) => ranges?.map(rangeText).join(', '),
  backup: ({ backup }) => backup && 'yes',
  deny: ({ deny }) => deny?.join(' '),
  allow: ({ allow }) => allow?.join(' '),
  rules: ({ rules }) => rules?.map((rule) => lineText(Buffer.from(rule))).join(' '),
  renamed: ({ renamed }) => renamed?.join(' '),
};

function roleTable(roles: readonly RoleInfo[]): string {
  const columns = Object.entries(OPTIONAL_COLUMNS).filter(([, cell]) =>
    roles.some((role) => cell(role) !== undefined),
  );
  const rows = roles.map((role) => [
    role.name,
    ...[role.read, role.write, role.manage].map((prefixes) => prefixes.map(prefixText).join(' ') || '-'),
    // An administrator can always take backups.
    ...columns.map(([, cell]) => cell(role.manage.includes('') ? { ...role, backup: true } : role) || '-'),
  ]);
  return tableOf([['role', 'read', 'write', 'manage', ...columns.map(([head]) => head)], ...rows]);
}

const rangeText = ({ right, start, end }: RangeInfo): string => {
  const last = end === null ? 'the last key' : keyText(end);
  return `${right === 'both' ? 'read and write' : right} from ${keyText(start)} to ${last}`;
};

const keyText = (key: Bytes): string => (key === '' ? 'the first key' : lineText(Buffer.from(key)));

const prefixText = (prefix: Bytes): string => (prefix === '' ? 'everything' : lineText(Buffer.from(prefix)));

const roleJson = (role: RoleInfo): object => convertRole(role, prefixJson);

/** Returns the prefix as a string, or as an object with base64 if it is not valid UTF-8. */
const prefixJson = (prefix: Bytes): unknown =>
  typeof prefix === 'string' ? prefix : jsonBytes('prefix', prefix);
