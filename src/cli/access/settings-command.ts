import type { Command } from 'commander';
import { AUTOMATIC, SETTINGS, settingNamed } from '../../api/settings.ts';
import { KvraftError } from '../../common/errors.ts';
import { BYTES_RULE, bytesText, parseBytes } from '../../common/input/parse-bytes.ts';
import type { SettingInfo } from '../../client/index.ts';
import { jsonOption } from '../client/arguments.ts';
import type { ClientSession } from '../client/session.ts';
import { tableOf } from '../terminal/table.ts';

export function registerSettings(program: Command, session: ClientSession): void {
  const group = program
    .command('settings')
    .summary('change limits online')
    .description('show or change the settings that apply to the whole cluster without a restart');

  session
    .addOptions(group.command('list'))
    .description('list the replicated settings')
    .addOption(jsonOption())
    .action(({ json }: { readonly json?: true }, command: Command) =>
      session.run(command, async ({ settings }, signal) => {
        const all = await settings.list({ signal });
        if (json) return session.write(`${JSON.stringify({ settings: all })}\n`);
        await session.write(tableOf([['name', 'value', 'default', 'description'], ...all.map(rowOf)]));
      }),
    );

  session
    .addOptions(group.command('set'))
    .description('change a replicated setting')
    .argument('<name>')
    .argument('<value>', 'a number, milliseconds, or a size such as 512MiB')
    .addHelpText('after', '\nExample:\n  kvraft settings set redisScriptBytesMax 512MiB')
    .action((name: string, text: string, _options: object, command: Command) =>
      session.run(command, async ({ settings }, signal) => {
        await settings.set(name, parseValue(name, text), { signal });
        await session.write('OK\n');
      }),
    );

  session
    .addOptions(group.command('reset'))
    .description('restore the default of a replicated setting')
    .argument('<name>')
    .action((name: string, _options: object, command: Command) =>
      session.run(command, async ({ settings }, signal) => {
        await settings.reset(name, { signal });
        await session.write('OK\n');
      }),
    );
}

function parseValue(name: string, text: string): number {
  const setting = settingNamed(name);
  if (setting === undefined || SETTINGS[setting].unit !== 'bytes')
    return /^\d+$/.test(text) ? Number(text) : NaN;
  const bytes = parseBytes(text);
  if (bytes === null) throw new KvraftError('INVALID_ARGUMENT', `${setting} ${BYTES_RULE}`);
  return bytes;
}

function rowOf({ name, value, default: byDefault, unit, description }: SettingInfo): string[] {
  const text = (amount: number): string =>
    amount === AUTOMATIC
      ? 'automatic'
      : unit === 'bytes'
        ? bytesText(amount)
        : unit === 'count'
          ? `${amount}`
          : `${amount} ${unit}`;
  return [name, text(value), text(byDefault), description];
}
