import type { Command } from 'commander';
import { invalid } from '../../common/errors.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { tableOf } from '../terminal/table.ts';
import { addContext, contextNamed, readContexts, writeContexts } from './contexts.ts';

export function registerContext(program: Command): void {
  const group = program
    .command('context')
    .summary('select a cluster')
    .description('name clusters, and select the one that commands use from any directory');
  const subcommand = (name: string): Command => withExitCodes(group.command(name), basicExitCodes);

  subcommand('add')
    .description(
      'name a directory with the servers and credentials of a cluster; the first context becomes the current one',
    )
    .argument('<name>')
    .argument('<directory>', "directory that kvraft init --secure wrote, or a client's directory from it")
    .action((name: string, path: string) => {
      console.log(`added the context ${name}; the current context is ${addContext(name, path)}`);
    });

  subcommand('use')
    .description('make a context the current one')
    .argument('<name>')
    .action((name: string) => {
      const contexts = readContexts();
      requireKnown(name);
      writeContexts({ ...contexts, current: name });
      console.log(`the current context is ${name}`);
    });

  subcommand('list')
    .description('list the contexts')
    .option('--json', 'print the list as JSON')
    .action(({ json }: { readonly json?: true }) => {
      const { current, directories } = readContexts();
      const contexts = Object.entries(directories).map(([name, directory]) => ({
        name,
        directory,
        isCurrent: name === current,
      }));
      if (json) return console.log(JSON.stringify({ contexts }));
      const rows = contexts.map(({ name, directory, isCurrent }) => [
        name,
        isCurrent ? 'yes' : '',
        directory,
      ]);
      console.log(tableOf([['name', 'current', 'directory'], ...rows]).trimEnd());
    });

  subcommand('remove')
    .description('forget a context, and keep its directory')
    .argument('<name>')
    .action((name: string) => {
      const { current, directories } = readContexts();
      requireKnown(name);
      const others = Object.entries(directories).filter(([other]) => other !== name);
      writeContexts({ current: current === name ? null : current, directories: Object.fromEntries(others) });
      console.log(`removed the context ${name}`);
    });
}

function requireKnown(name: string): void {
  if (contextNamed(name).directory !== readContexts().directories[name])
    throw invalid(`${name} is a directory: first name it with kvraft context add`);
}
