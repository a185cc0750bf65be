import { Command, type Option } from 'commander';
import type * as Commands from '#dist/cli/commands.js';
import { moduleOf, setOf, type Interface } from './interface.ts';

/** Commands take far fewer arguments, but for those that take any number. */
const ARGUMENTS_MAX = 5;

/** What a command takes, as its definition says. */
export const commandLine: Interface<string> = {
  name: 'command-line',
  users: 'scripts and services that call it',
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

/** All commands by the words that call them, as `wal dump`. */
async function commandsOf(build: string): Promise<Map<string, Command>> {
  const { loadCommands } = await moduleOf<typeof Commands>(build, 'cli/commands.js');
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

/** How many arguments the command may be called with when no option is given. */
function argumentCounts({ registeredArguments, options }: Command): number[] {
  if (options.some(({ mandatory }) => mandatory)) return [];
  const least = registeredArguments.filter(({ required }) => required).length;
  const most = registeredArguments.some(({ variadic }) => variadic)
    ? ARGUMENTS_MAX
    : registeredArguments.length;
  return Array.from({ length: most - least + 1 }, (_, more) => least + more);
}

/** Under both of its names. */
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
