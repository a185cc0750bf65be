import { Option, type Command } from 'commander';
import { shellWord } from '../../base/shell-word.ts';
import { invalid } from '../../common/errors.ts';
import { refused } from '../../operations/refused.ts';
import { adopt, type Adopted, type AdoptOptions } from '../../operations/secure/adopt.ts';
import {
  authorityDirectory,
  clientDirectory,
  serverDirectory,
} from '../../operations/secure/cluster-directory.ts';
import { finishAdoption, type FinishOptions } from '../../operations/secure/finish-adoption.ts';
import { checkedHost } from '../../operations/secure/hosts.ts';
import { installStep, SUDO_ADVICE } from '../../operations/secure/instructions.ts';
import {
  checkContextName,
  clientDirectoryAt,
  namesCluster,
  readContexts,
  withContext,
  writeContexts,
} from '../connection/contexts.ts';
import { connectBy } from '../connection/one-shot-session.ts';
import { durationOption, parsePort } from '../program/options.ts';
import { runChange } from '../program/change.ts';
import { relay, routeTo, type RouteOptions } from './adoption-route.ts';
import { locate } from './cluster-directory.ts';
import {
  addManagedOptions,
  altNameOption,
  daysOption,
  DEFAULT_DIRECTORY,
  type ManagedOptions,
} from './options.ts';

interface Options extends Omit<AdoptOptions, 'dir'>, FinishOptions, RouteOptions, ManagedOptions {
  readonly name: string;
  readonly finish?: true;
  readonly relay?: true;
}

const HELP = `
Without --servers or --config, the command finds the running server with
ssh and sudo on the first host, or without hosts, on this machine.

Examples:
  kvraft adopt 10.0.0.10 10.0.0.11 10.0.0.12
  kvraft adopt --finish`;

export function registerAdopt(program: Command): void {
  const command = addManagedOptions(program.command('adopt'))
    .summary('adopt a running server')
    .description(
      'write the directory of a secure cluster for a server or cluster that is running; its data, users and clients stay as they are',
    )
    .argument('[hosts...]', 'hosts of the running servers, and then those of new ones')
    .option('--name <name>', 'name of the context for the cluster', 'production')
    .option(
      '--via <command>',
      "command that runs kvraft where the server is, such as 'ssh kv-0 sudo docker exec -i redis'",
    )
    .addOption(
      new Option(
        '--legacy-address <address>',
        'address of a server at which the present clients stay admitted; can be repeated (default: as now)',
      ).argParser((text, earlier: readonly string[] | undefined) => [
        ...(earlier ?? []),
        text === '*' ? text : checkedHost(text),
      ]),
    )
    .option('--without-socket', 'accept that the Unix socket of a redis.conf disappears');
  for (const name of ['client', 'log', 'http', 'etcd', 'redis'])
    command.option(`--${name}-port <port>`, `${name} port of the servers that have none yet`, parsePort);
  command
    .addOption(altNameOption())
    .addOption(daysOption())
    .option('--finish', 'require TLS and a user of its own from every client')
    .option('--force', 'with --finish, shut out the clients that have not moved')
    .addOption(
      durationOption('--timeout <duration>', 'timeout for each request', '10s').env('KVRAFT_TIMEOUT'),
    )
    .addOption(new Option('--relay').hideHelp())
    .addHelpText('after', HELP)
    .action(run);
}

async function run(given: readonly string[], options: Options, command: Command): Promise<void> {
  if (options.relay) return relay(options);
  if (options.finish && given.length > 0) throw invalid('--finish takes no hosts');
  if (options.finish) return finish(options, command);
  if (options.force) throw invalid('--force requires --finish');
  const { dir: root = DEFAULT_DIRECTORY, name } = options;
  const hosts = given.map(checkedHost);
  checkContextName(name);
  const taken = readContexts().directories[name];
  if (taken !== undefined && taken !== clientDirectoryAt(clientDirectory(root, 'admin')))
    throw refused(`the context ${name} belongs to ${taken}: choose another name with --name`);
  const route = await routeTo(hosts[0], options);
  await runChange(options, async ({ isDryRun, reporter }) => {
    const result = await adopt(hosts, { ...options, dir: root }, route, reporter);
    if (isDryRun) reporter.info(planText(root, result));
    else {
      const contexts = withContext(name, root);
      writeContexts(contexts);
      const isCurrent = contexts.current === name && !namesCluster({}, process.env);
      reporter.info(stepsText(root, result, isCurrent ? '' : ` --context ${shellWord(name)}`));
    }
    return { directory: root, context: name, ...result };
  });
}

const finish = (options: Options, command: Command): Promise<void> =>
  runChange(options, (change) => {
    const located = locate(options, change);
    command.setOptionValue('context', located.options.context);
    return finishAdoption(located, options, () => connectBy(command));
  });

const planText = (root: string, { servers, users, notes }: Adopted): string =>
  [
    `would create the users ${users.join(', ')}`,
    ...servers.map(
      ({ id, host, isNew }) =>
        `would write ${serverDirectory(root, id)}, for ${isNew ? 'a new server' : 'the running server'} at ${host}`,
    ),
    '',
    ...notes,
  ].join('\n');

const stepsText = (root: string, { servers, users: [, app], notes }: Adopted, context: string): string =>
  `The cluster's directory is ${root}. Keep it, and keep ${authorityDirectory(root)} off the servers: its key can issue certificates for any of them.

Install the servers one after the other, and the backup on any machine. Each running server restarts once,
and your commands reach it from then on:
${servers.map(({ id, host }) => `  ${installStep(serverDirectory(root, id), host)}`).join('\n')}
  ${installStep(clientDirectory(root, 'backup'), '<host>')}
  kvraft status --wait 1h${context}
${SUDO_ADVICE}

${notes.join('\n')}
Later, give the clients TLS and the user ${app} from ${clientDirectory(root, 'app')}, or their own from kvraft app add (docs/redis-migration.md#adopt-a-running-server).`;
