/** The layout of `--help`: a one-screen overview at the top level, and the exit codes under each command. */
import { Help, type Command } from 'commander';
import { helpStyles } from '../terminal/colours.ts';

/** Two commands share a line of 80 columns, so a summary must not be longer than `SUMMARY_WIDTH`. */
const NAME_WIDTH = 15;
const SUMMARY_WIDTH = 23;

/** Commander's default of 40 would leave the descriptions next to a long usage unwrapped. */
const DESCRIPTION_WIDTH_MIN = 28;

/** The meaning of each exit code of a command. */
type ExitCodeHelp = Readonly<Record<number, string>>;

/** The exit codes that every command can return. */
export const basicExitCodes: ExitCodeHelp = {
  0: 'success',
  1: 'the command failed',
  2: 'invalid usage or configuration',
};

/** The exit codes of the commands that run servers. */
export const serverExitCodes: ExitCodeHelp = {
  0: 'stopped on request',
  1: 'failed, for example because a port is in use; a restart may help',
  2: 'invalid usage or configuration',
  3: 'the data directory is damaged',
};

/** The exit codes of the commands that have `--rebuild`. */
export const rebuildExitCodes: ExitCodeHelp = {
  ...serverExitCodes,
  4: 'the other members are unreachable or have no quorum, as for --rebuild',
};

/** The exit codes of the commands that contact a cluster. They apply unless a command sets its own. */
export const clientExitCodes: ExitCodeHelp = {
  0: 'success',
  1: 'not found, a condition was not met, or the command failed',
  2: 'invalid usage or configuration, access denied, or storage quota exceeded',
  4: 'the cluster is unavailable: no server responds, or there is no quorum',
  5: 'a write was sent, but its outcome is unknown',
};

const ownExitCodes = new WeakMap<Command, ExitCodeHelp>();

/** Sets the exit codes that a command's help lists. */
export function withExitCodes(command: Command, codes: ExitCodeHelp): Command {
  ownExitCodes.set(command, codes);
  return command;
}

/** Installs the help layout. Call it before adding commands, which inherit it. */
export function configureHelp(program: Command): void {
  program
    .configureHelp({
      ...helpStyles,
      minWidthToWrap: DESCRIPTION_WIDTH_MIN,
      formatHelp: (command, help) =>
        command === program ? overview(program, help) : Help.prototype.formatHelp.call(help, command, help),
    })
    .addHelpText('afterAll', ({ command }) => (command.commands.length > 0 ? '' : exitCodesText(command)));
}

function overview(program: Command, help: Help): string {
  // Commander's built-in `help` command is left out, because the last line explains `--help`.
  const listed = help.visibleCommands(program).filter((command) => command.name() !== 'help');
  const groups = help.groupItems(listed, listed, (command) => command.helpGroup());
  const cell = (command: Command): string =>
    help.styleSubcommandText(command.name().padEnd(NAME_WIDTH)) + command.summary().padEnd(SUMMARY_WIDTH);
  const lines = [`${help.styleTitle('Usage:')} kvraft <command> [options]`, program.description()];
  for (const [heading, commands] of groups) {
    lines.push(help.styleTitle(heading));
    for (let at = 0; at < commands.length; at += 2)
      lines.push(
        `  ${commands
          .slice(at, at + 2)
          .map(cell)
          .join('  ')}`.trimEnd(),
      );
  }
  lines.push('kvraft <command> --help shows options and exit codes, kvraft -v the version.');
  return `${lines.join('\n')}\n`;
}

function exitCodesText(command: Command): string {
  const codes = Object.entries(ownExitCodes.get(command) ?? clientExitCodes);
  return ['\nExit codes:', ...codes.map(([code, meaning]) => `  ${code}  ${meaning}`)].join('\n');
}
