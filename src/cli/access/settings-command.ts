import type { Command } from 'commander';
import {
  AUTOMATIC,
  parseSetting,
  SETTINGS,
  settingFault,
  settingNamed,
  type SettingName,
} from '../../api/settings.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { BYTES_RULE, bytesText } from '../../common/input/parse-bytes.ts';
import type { SettingInfo } from '../../client/index.ts';
import { jsonOption } from '../keys/arguments.ts';
import type { ClientSession } from '../connection/session.ts';
import { reportNotice } from '../program/errors.ts';
import { tableOf } from '../terminal/table.ts';
import { CONFIG_SETTINGS } from '../../server/config/settings.ts';
import type { ChangeOptions } from '../program/change.ts';
import { confirm } from '../terminal/confirm.ts';
import { change, changeCommand } from './change.ts';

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
    .addOptions(group.command('get'))
    .description('print the value of a replicated setting, in bytes or milliseconds where it has a unit')
    .argument('<name>')
    .addOption(jsonOption())
    .action((given: string, { json }: { readonly json?: true }, command: Command) => {
      const name = replicated(given);
      return session.run(command, async ({ settings }, signal) => {
        const setting = (await settings.list({ signal })).find((each) => each.name === name);
        if (setting === undefined)
          throw new KvraftError('UNSUPPORTED_VERSION', `the servers are too old to report ${name}`);
        await session.write(`${json ? JSON.stringify(setting) : setting.value}\n`);
      });
    });

  changeCommand(session, group, 'set')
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
    .action((given: string, text: string, flags: ChangeOptions, command: Command) => {
      const name = replicated(given);
      const value = parseValue(name, text);
      const what = `set ${name} to ${amountText(value, SETTINGS[name].unit)}`;
      return change(session, command, what, async ({ settings }, options) => {
        const before = (await settings.list(options)).find((each) => each.name === name);
        const warning =
          settingFault(name, value) === null && before !== undefined && /^\d+$/.test(text)
            ? unitWarning(before, value)
            : null;
        if (warning !== null) reportNotice(command, warning);
        // A script cannot answer a prompt.
        if (warning !== null && !flags.dryRun && process.stdin.isTTY && process.stderr.isTTY)
          await confirm('discard', 'change');
        await settings.set(name, value, options);
        if (value > (before?.safeMax ?? Infinity)) reportNotice(command, memoryWarning(before?.safeMax ?? 0));
      });
    });

  changeCommand(session, group, 'reset')
    .description("return a replicated setting to the servers' configuration, or else to its default")
    .argument('<name>')
    .action((given: string, _options: object, command: Command) => {
      const name = replicated(given);
      return change(session, command, `reset ${name}`, ({ settings }, options) =>
        settings.reset(name, options),
      );
    });
}

/** Throws for any other name, and says where a setting of the configuration is. */
function replicated(given: string): SettingName {
  const name = settingNamed(given);
  if (name !== undefined) return name;
  const [inFile] = CONFIG_SETTINGS.find(([each]) => each.toLowerCase() === given.toLowerCase()) ?? [];
  throw invalid(
    inFile === undefined
      ? `unknown replicated setting ${JSON.stringify(given)}: kvraft settings list shows all`
      : `${inFile} is not a replicated setting: set it in each server's config.json, which kvraft install puts in /etc/kvraft, and restart the servers one at a time`,
  );
}

/** A number without a unit is easily meant as seconds. Returns null unless it shortens the history. */
function unitWarning({ name, value: current }: SettingInfo, value: number): string | null {
  if (name !== 'historyMsMax' || value >= current) return null;
  return (
    `warning: a number without a unit means milliseconds, so ${value} is ${value / 1_000} seconds, and all older history is discarded ` +
    `(the setting was ${amountText(current, 'ms')}); for ${value} seconds, write ${value}s`
  );
}

const memoryWarning = (safeMax: number): string =>
  `warning: the smallest member has only ${bytesText(safeMax)} for one Redis request, so a larger request can crash it; ` +
  'give it more memory, or run `kvraft settings reset redisRequestMemoryBytesMax`';

/** Returns NaN for a setting without a unit, because the client's message names its range. */
function parseValue(setting: SettingName, text: string): number {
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
