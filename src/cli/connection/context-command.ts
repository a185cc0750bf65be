import type { Command } from 'commander';
import { invalid } from '../../common/errors.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { tableOf } from '../terminal/table.ts';
import { contextNamed, readContexts, withContext, writeContexts, type Contexts } from './contexts.ts';
import { addChangeOptions, runChange, type ChangeOptions } from '../program/change.ts';
import { stopsBefore } from '../../operations/change.ts';
import { jsonOption } from '../program/options.ts';

export function registerContext(program: Command): void {
  const group = program
    .command('context')
    .summary('select a cluster')
    .description('name clusters, and select the one that commands use from any directory');
  const subcommand = (name: string): Command => withExitCodes(group.command(name), basicExitCodes);

  addChangeOptions(subcommand('add'))
    .description(
      'name a directory with the servers and credentials of a cluster; the first context becomes the current one',
    )
    .argument('<name>')
    .argument('<directory>', "directory that kvraft init --secure wrote, or a client's directory from it")
    .action((name: string, path: string, options: ChangeOptions) => {
      const contexts = withContext(name, path);
      return save(
        contexts,
        options,
        `add the context ${name}`,
        `added the context ${name}; the current context is ${contexts.current}`,
      );
    });

  addChangeOptions(subcommand('use'))
    .description('make a context the current one')
    .argument('<name>')
    .action((name: string, options: ChangeOptions) => {
      const contexts = readContexts();
      requireKnown(name);
      return save(
        { ...contexts, current: name },
        options,
        `use the context ${name}`,
        `the current context is ${name}`,
      );
    });

  subcommand('list')
    .description('list the contexts')
    .addOption(jsonOption())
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

  addChangeOptions(subcommand('remove'))
    .description('forget a context, and keep its directory')
    .argument('<name>')
    .action((name: string, options: ChangeOptions) => {
      const { current, directories } = readContexts();
      requireKnown(name);
      const others = Object.entries(directories).filter(([other]) => other !== name);
      const contexts = {
        current: current === name ? null : current,
        directories: Object.fromEntries(others),
      };
      return save(contexts, options, `remove the context ${name}`, `removed the context ${name}`);
    });
}

const save = (contexts: Contexts, options: ChangeOptions, what: string, done: string): Promise<void> =>
  runChange(options, (change) => {
    if (stopsBefore(change, what)) return;
    writeContexts(contexts);
    change.reporter.info(done);
  });

function requireKnown(name: string): void {
  if (contextNamed(name).directory !== readContexts().directories[name])
    throw invalid(`${name} is a directory: first name it with kvraft context add`);
}
