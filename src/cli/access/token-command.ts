import type { Command } from 'commander';
import { defined } from '../../base/defined.ts';
import { jsonOption } from '../keys/arguments.ts';
import type { ClientSession } from '../connection/session.ts';
import { durationOption } from '../program/options.ts';
import { tableOf } from '../terminal/table.ts';
import { change, changeCommand, managersOf } from './change.ts';
import { stopsBefore } from '../../operations/change.ts';
import { runChange, type ChangeOptions } from '../program/change.ts';

interface CreateOptions extends ChangeOptions {
  readonly ttl?: number;
  readonly label?: string;
}

const HOUR_MS = 3_600_000;

export function registerToken(program: Command, session: ClientSession): void {
  const token = program
    .command('token')
    .summary('manage tokens')
    .description('manage tokens, which programs use instead of a password');

  changeCommand(session, token, 'create')
    .alias('add')
    .description('create a token for a user and print it; it cannot be shown again')
    .argument('<user>')
    .addOption(durationOption('--ttl <duration>', 'lifetime, such as 12h or 30d (default: never expires)'))
    .option('--label <text>', 'what the token is for, shown by kvraft token list')
    .action((user: string, options: CreateOptions, command: Command) =>
      session.run(command, async (client, signal) => {
        const { ttl, label, json } = options;
        const { access } = await managersOf(client, options);
        const made = await access.createToken(user, { signal, ...defined({ ttl, label }) });
        await runChange(options, async (mode) => {
          if (stopsBefore(mode, `create a token for ${user}`)) return {};
          if (!json) await session.write(`${made.token}\n`);
          return made;
        });
      }),
    );

  changeCommand(session, token, 'remove')
    .alias('revoke')
    .description('revoke a token immediately')
    .argument('<id>', 'ID from kvraft token list, or the token itself')
    .action((given: string, _options: object, command: Command) => {
      const id = /^kvraft_([0-9a-z]+)_/.exec(given)?.[1] ?? given;
      return change(session, command, `revoke the token ${id}`, ({ access }, options) =>
        access.removeToken(id, options),
      );
    });

  session
    .addOptions(token.command('list'))
    .description('list every token with its user, expiry, creation time, last use and label')
    .addOption(jsonOption())
    .action(({ json }: { readonly json?: true }, command: Command) =>
      session.run(command, async (client, signal) => {
        const { users } = await client.access.list({ signal });
        const tokens = users.flatMap(({ name: user, tokens }) =>
          tokens.map(({ id, ...rest }) => ({ id, user, ...rest })),
        );
        if (json) return session.write(`${JSON.stringify({ tokens })}\n`);
        const rows = tokens.map(({ id, user, ttl, label, createdAt, lastUsedAt }) => [
          id,
          user,
          ttl === null ? 'never' : `in ${span(ttl)}`,
          createdAt === null ? 'unknown' : minuteText(createdAt),
          lastUsedAt !== null ? minuteText(lastUsedAt) : createdAt === null ? 'unknown' : 'none recorded',
          label ?? '',
        ]);
        await session.write(tableOf([['token', 'user', 'expires', 'created', 'last use', 'label'], ...rows]));
      }),
    );
}

/** Formats a Unix time in milliseconds as an ISO 8601 time in UTC, to the minute. */
const minuteText = (atMs: number): string => `${new Date(atMs).toISOString().slice(0, 16)}Z`;

/** Formats a duration, rounded to a convenient unit. */
function span(ms: number): string {
  if (ms >= 48 * HOUR_MS) return `${Math.round(ms / (24 * HOUR_MS))} days`;
  if (ms >= 2 * HOUR_MS) return `${Math.round(ms / HOUR_MS)} hours`;
  return ms >= 120_000 ? `${Math.round(ms / 60_000)} minutes` : `${Math.ceil(ms / 1_000)} seconds`;
}
