import { Command } from 'commander';

/** Adds a command to the program. */
export type Load = (program: Command) => Promise<void>;

/**
 * Commands grouped under their help headings, most frequently used first. Each command is imported on demand,
 * because loading code takes most of a short command's run time.
 */
export type CommandGroups = Readonly<Record<string, Readonly<Record<string, Load>>>>;

/**
 * Adds the named command to the program. If the name is unknown, adds all commands, for the help and for suggestions.
 */
export type LoadCommands = (program: Command, name: string) => Promise<void>;

/** Maps each alias to its command. The command's own registration must declare the alias too. */
const aliases = new Map([
  ['set', 'put'],
  ['del', 'delete'],
  ['rm', 'delete'],
  ['list', 'ls'],
  ['explain', 'slow-requests'],
  ['increment', 'incr'],
]);

/** Builds a command loader from these groups and the completion command, which joins the tools. */
export function commandsOf(groups: CommandGroups): LoadCommands {
  const completion: Load = async (program) =>
    (await import('../shell/completion-command.ts')).registerCompletion(program, programWith);
  const all: CommandGroups = Object.fromEntries(
    Object.entries(groups).map(([heading, group]) => [
      heading,
      /tools:$/i.test(heading) ? { ...group, completion } : group,
    ]),
  );
  const commands = new Map(Object.values(all).flatMap((group) => Object.entries(group)));

  const load: LoadCommands = async (program, name) => {
    // Options after the command name belong to the command: `put key --version` must not print kvraft's version.
    program.enablePositionalOptions();
    const command = commands.get(aliases.get(name) ?? name);
    if (command !== undefined) return command(program);
    for (const [heading, group] of Object.entries(all)) {
      program.commandsGroup(heading);
      for (const each of Object.values(group)) await each(program);
    }
  };

  /** Returns a program with the named command, or with all commands if the name is unknown. */
  async function programWith(name: string): Promise<Command> {
    const program = new Command('kvraft');
    await load(program, name);
    return program;
  }
  return load;
}
