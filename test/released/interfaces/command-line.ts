import { Command, type Option } from 'commander';
import type * as Commands from '#dist/cli/registry/commands.js';
import { moduleOf } from '../../support/built-module.ts';
import { setOf, type Interface } from './interface.ts';

/** The cap for variadic commands. All other commands take fewer arguments. */
const ARGUMENTS_MAX = 5;

/** The arguments and options of each command, from its definition. */
export const commandLine: Interface<string> = {
  name: 'command-line',
  users: 'scripts and services that call the CLI',
  requests: async ({ build }) => [...(await commandsOf(build)).keys()],
  open: async ({ build }) => {
    const commands = await commandsOf(build);
    return {
      answer(name) {
        const command = commands.get(name);
        if (command === undefined) return null;
        return {
          arguments: setOf(argumentCounts(command)),
          options: Object.fromEntries(command.options.flatMap(optionOf)),
        };
      },
    };
  },
};

/** All commands by their full name, such as `wal dump`. */
async function commandsOf(build: string): Promise<Map<string, Command>> {
  const { loadCommands } = await moduleOf<typeof Commands>(build, 'cli/registry/commands.js');
  const program = new Command();
  await loadCommands(program, '');
  const named = ({ commands }: Command, before: string): [string, Command][] =>
    commands.flatMap((command) =>
      [command.name(), ...command.aliases()].flatMap((name) => [
        [`${before}${name}`, command] as [string, Command],
        ...named(command, `${before}${name} `),
      ]),
    );
  return new Map(named(program, ''));
}

/** The argument counts that the command accepts without options. */
function argumentCounts({ registeredArguments, options }: Command): number[] {
  if (options.some(({ mandatory }) => mandatory)) return [];
  const least = registeredArguments.filter(({ required }) => required).length;
  const most = registeredArguments.some(({ variadic }) => variadic)
    ? ARGUMENTS_MAX
    : registeredArguments.length;
  return Array.from({ length: most - least + 1 }, (_, more) => least + more);
}

/** Describes an option under both its short and its long name. */
function optionOf({
  short,
  long,
  required,
  optional,
  variadic,
  argChoices,
  envVar,
}: Option): [string, object][] {
  const takes = required ? 'a value' : optional ? 'a value or none' : 'no value';
  const option = {
    takes: variadic ? 'values' : takes,
    ...(argChoices && { choices: setOf(argChoices) }),
    ...(envVar !== undefined && { variable: envVar }),
  };
  return [short, long].flatMap((name) => (name === undefined ? [] : [[name, option]]));
}
