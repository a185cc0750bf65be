import { readFileSync } from 'node:fs';
import { InvalidArgumentError, type Command } from 'commander';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import { openClusterKeys } from '../../server/security/cluster-secret.ts';
import { PodConfig } from '../../server/pod/pod-config.ts';
import { Pod } from '../../server/pod/pod.ts';
import { ApiStatefulSet } from '../../server/pod/stateful-set.ts';
import { serverExitCodes, withExitCodes } from '../program/help.ts';
import { configOption, logLevelOption } from '../program/options.ts';
import { supervise } from './serve.ts';

interface PodOptions {
  readonly template: string;
  readonly serviceAccount: string;
  readonly users?: string;
  readonly config: string;
  readonly logLevel: string;
}

/** The parts of a pod's DNS name, `<StatefulSet>-<ordinal>.<service>.<namespace>.svc`. */
interface PodName {
  readonly name: string;
  readonly ordinal: number;
  /** Everything after the first dot. */
  readonly domain: string;
  readonly namespace: string;
}

/** The overview of commands omits this one, because only the Helm chart runs it. */
export function registerPod(program: Command): void {
  withExitCodes(program.command('pod', { hidden: true }), serverExitCodes)
    .description(
      'run one server as a pod of a StatefulSet, and manage its membership; the Helm chart uses this',
    )
    .argument('<host>', 'DNS name of the pod, such as kvraft-0.kvraft-servers.default.svc', parsePodName)
    .requiredOption('--template <file>', 'configuration whose only server has the ports of all pods')
    .requiredOption(
      '--service-account <directory>',
      'directory with the token and ca.crt for the Kubernetes API',
    )
    .option('--users <file>', 'users and roles to create and keep up to date')
    .addOption(Object.assign(configOption(), { description: 'file to write the whole configuration to' }))
    .addOption(logLevelOption('info'))
    .action(runPod);
}

function parsePodName(host: string): PodName {
  const parts = /^([a-z0-9-]+)-(0|[1-9]\d*)\.([a-z0-9-]+\.([a-z0-9-]+)\.svc(?:\.[a-z0-9.-]+)?)$/.exec(host);
  if (parts === null)
    throw new InvalidArgumentError('must be <StatefulSet>-<ordinal>.<service>.<namespace>.svc');
  const [, name = '', ordinal = '', domain = '', namespace = ''] = parts;
  if (Number(ordinal) >= limits.serversMax)
    throw new InvalidArgumentError(`a cluster has at most ${limits.serversMax} servers: scale down`);
  return { name, ordinal: Number(ordinal), domain, namespace };
}

async function runPod({ name, ordinal, domain, namespace }: PodName, options: PodOptions): Promise<void> {
  const { KUBERNETES_SERVICE_HOST: host = '', KUBERNETES_SERVICE_PORT: port = '' } = process.env;
  if (host === '' || !/^\d+$/.test(port)) {
    const message =
      'KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set: outside Kubernetes, use kvraft server';
    throw new KvraftError('INVALID_CONFIG', message);
  }
  const credentials = options.serviceAccount;
  const statefulSet = new ApiStatefulSet({ name, namespace, host, port: Number(port), credentials });
  const config = new PodConfig({
    template: readTemplate(options.template),
    file: options.config,
    hostOf: (id) => `${name}-${id}.${domain}`,
    environment: process.env,
  });
  const keys = await openClusterKeys(config.with([ordinal]));
  await supervise(ordinal, options, async (incarnation) => {
    const file = options.users;
    const users =
      file === undefined
        ? undefined
        : new (await import('../../operations/serve/declared-users.ts')).DeclaredUsers(
            file,
            incarnation.logger,
          );
    return new Pod({ ...incarnation, serverId: ordinal, config, keys, statefulSet, users });
  });
}

function readTemplate(file: string): object {
  try {
    return JSON.parse(readFileSync(file, 'utf8')) as object;
  } catch (cause) {
    throw new KvraftError('INVALID_CONFIG', `${file}: ${messageOf(cause)}`, { cause });
  }
}
