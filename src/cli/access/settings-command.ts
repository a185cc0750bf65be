import type { Command } from 'commander';
import { AUTOMATIC, parseSetting, SETTINGS, settingNamed } from '../../api/settings.ts';
import { invalid } from '../../common/errors.ts';
import { BYTES_RULE, bytesText } from '../../common/input/parse-bytes.ts';
import type { SettingInfo } from '../../client/index.ts';
import { jsonOption } from '../keys/arguments.ts';
import type { ClientSession } from '../connection/session.ts';
import { reportNotice } from '../program/errors.ts';
import { tableOf } from '../terminal/table.ts';

const RULES: Partial<Record<SettingInfo['unit'], string>> = {
  bytes: BYTES_RULE,
  ms: 'must be a number of milliseconds, or a duration such as 30s or 24h',
};

const LONG_UNITS = [
  ['h', 3_600_000],
  ['min', 60_000],
] as const;

export function registerSettings(program: Command, session: ClientSession): void {
  const group = program
    .command('settings')
    .summary('change limits online')
    .description('show or change the settings that apply to the whole cluster without a restart');

  session
    .addOptions(group.command('list'))
    .description('list the replicated settings, with the value in effect and its source')
    .addOption(jsonOption())
    .action(({ json }: { readonly json?: true }, command: Command) =>
      session.run(command, async ({ settings }, signal) => {
        const all = await settings.list({ signal });
        if (json) return session.write(`${JSON.stringify({ settings: all })}\n`);
        await session.write(
          tableOf([['name', 'value', 'default', 'source', 'description'], ...all.map(rowOf)]),
        );
      }),
    );

  session
    .addOptions(group.command('set'))
    .description("change a replicated setting; this overrides the servers' configuration")
    .argument('<name>')
    .argument(
      '<value>',
      'a number, a size such as 512MiB, or a duration such as 24h (milliseconds without a unit)',
    )
    .addHelpText(
      'after',
      '\nExamples:\n  kvraft settings set historyMsMax 24h\n  kvraft settings set redisScriptBytesMax 512MiB',
    )
    .action((name: string, text: string, _options: object, command: Command) =>
      session.run(command, async ({ settings }, signal) => {
        const value = parseValue(name, text);
        const before = await settings.list({ signal });
        const { safeMax = Infinity } = before.find((each) => each.name === settingNamed(name)) ?? {};
        await settings.set(name, value, { signal });
        await session.write('OK\n');
        if (value > safeMax) reportNotice(command, memoryWarning(safeMax));
      }),
    );

  session
    .addOptions(group.command('reset'))
    .description("return a replicated setting to the servers' configuration, or else to its default")
    .argument('<name>')
    .action((name: string, _options: object, command: Command) =>
      session.run(command, async ({ settings }, signal) => {
        await settings.reset(name, { signal });
        await session.write('OK\n');
      }),
    );
}

const memoryWarning = (safeMax: number): string =>
  `warning: the smallest member has only ${bytesText(safeMax)} for one Redis request, so a larger request can crash it; ` +
  'give it more memory, or run `kvraft settings reset redisRequestMemoryBytesMax`';

/** Returns NaN if the client has the better message: for an unknown name, and for a plain number, whose range it names. */
function parseValue(name: string, text: string): number {
  const setting = settingNamed(name);
  if (setting === undefined) return NaN;
  const value = parseSetting(setting, text);
  const rule = RULES[SETTINGS[setting].unit];
  if (value === null && rule !== undefined) throw invalid(`${setting} ${rule}`);
  return value ?? NaN;
}

function rowOf({ name, value, default: byDefault, source, unit, description }: SettingInfo): string[] {
  return [name, amountText(value, unit), amountText(byDefault, unit), source, description];
}

function amountText(amount: number, unit: SettingInfo['unit']): string {
  if (amount === AUTOMATIC) return 'automatic';
  if (unit === 'bytes') return bytesText(amount);
  if (unit === 'count') return `${amount}`;
  const [larger, ms] = (unit === 'ms' ? LONG_UNITS.find(([, ms]) => amount % ms === 0) : undefined) ?? [
    unit,
    1,
  ];
  return `${amount / ms} ${larger}`;
}
