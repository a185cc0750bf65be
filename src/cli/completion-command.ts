import { Argument, Option, type Command } from 'commander';
import { connect } from '../client/index.ts';
import { itemsOf } from './client/folders.ts';
import { oneShotSession } from './client/one-shot-session.ts';
import { findCredentials } from './client/credentials.ts';
import { findCluster } from './client/servers.ts';
import { candidatesFor, type FindKeys } from './completion.ts';
import { completionScripts } from './completion-scripts.ts';
import { exitCodes } from './exit-codes.ts';
import { basicExitCodes, withExitCodes } from './help.ts';

/** The timeout for looking up keys. It is short because the user is waiting at the prompt. */
const KEYS_MS_MAX = 500;
const KEYS_MAX = 200;

/** `load` returns a program with the named command, or with all commands if the name is unknown. */
export function registerCompletion(program: Command, load: (name: string) => Promise<Command>): void {
  withExitCodes(program.command('completion'), basicExitCodes)
    .summary('set up shell completion')
    .description('print a shell completion script for commands, options and keys')
    .addArgument(new Argument('<shell>').choices(Object.keys(completionScripts)))
    .addOption(new Option('--line <line>', 'print the completions for this line').hideHelp())
    .addHelpText(
      'after',
      `
Add the line for your shell to its startup file:
  ~/.bashrc                     source <(kvraft completion bash)
  ~/.zshrc, after compinit      source <(kvraft completion zsh)
  ~/.config/fish/config.fish    kvraft completion fish | source`,
    )
    .action(async (shell: keyof typeof completionScripts, { line }: { readonly line?: string }) => {
      if (line === undefined) return oneShotSession.write(completionScripts[shell]);
      const [, name = ''] = line.split(/\s+/);
      const candidates = await candidatesFor(await load(name), line, findKeys);
      const lines = candidates.map(({ word, description }) =>
        description === undefined ? `${word}\n` : `${word}\t${description}\n`,
      );
      await oneShotSession.write(lines.join(''));
      // Exit now instead of waiting for a cluster that has not responded.
      process.exit(exitCodes.done);
    });
}

const findKeys: FindKeys = async (prefix, options) => {
  const signal = AbortSignal.timeout(KEYS_MS_MAX);
  const names: string[] = [];
  try {
    const location = findCluster(options, process.env);
    const credentials = await findCredentials(location.servers, process.env);
    const client = await connect({ ...location, ...credentials, signal });
    for await (const { name } of itemsOf(client, prefix, { signal })) {
      const text = name.toString();
      // oxlint-disable-next-line no-control-regex -- newlines and tabs delimit the output
      if (!/[\x00-\x1f\x7f]/.test(text)) names.push(text);
      if (names.length === KEYS_MAX) break;
    }
  } catch {
    // The cluster is unreachable or slow. Return the keys found so far.
  }
  return names;
};
