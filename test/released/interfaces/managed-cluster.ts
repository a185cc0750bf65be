import { Program } from '../../support/command.ts';
import { executableOf } from '../../support/processes.ts';
import { comparable, run, runForJson, type Call } from './commands.ts';
import { setOf, type Interface } from './interface.ts';
import { Deployment } from './secure-deployment.ts';
import { Versions } from './versions.ts';

const TIMEOUT_MS = 120_000;
const APP = '--context kvraft-cluster/clients/mail';

/** A command in the parent of the cluster's directory, or `files` for the names of everything in that directory. */
type Request = Call | 'files';

const requests: readonly Request[] = [
  run('context add production kvraft-cluster', 'code'),
  run('context use unknown', 'code'),
  run('context use production', 'code'),
  runForJson('context list', 'contexts[].name'),
  run('status --wait', 'code'),
  run('app add mail --db 1 --prefix jobs: --channels news', 'code'),
  run('role list --json', 'json'),
  run(`put jobs:1 a --db 1 ${APP}`),
  run(`put other a --db 1 ${APP} --json`, 'json'),
  run('cert renew --days 30', 'code'),
  run('secret rotate', 'code'),
  run('cert rotate-ca', 'code'),
  runForJson('status', 'servers[].rotations'),
  run('cert rotate-ca --finish', 'code'),
  run(`get jobs:1 --db 1 ${APP}`),
  'files',
  runForJson('app list', 'applications[].name'),
  runForJson('cert list'),
  ...['cert renew', 'app remove mail'].map((line) => runForJson(`${line} --dry-run`, 'isDryRun')),
  run('token save mail', 'code', { input: `kvraft_mail_${'x'.repeat(43)}\n` }),
  runForJson('app remove mail', 'isDryRun'),
  run('token recover --config kvraft-cluster/server-0/config.json', 'code', {
    environment: { KVRAFT_ID: '0' },
  }),
  run('get jobs:1 --db 1 --json', 'json'),
  run('context remove production', 'code'),
  run('context list --json', 'json'),
];

/** The commands that maintain a running cluster through the directory that `kvraft init --secure` has written. */
export const managedCluster: Interface<Request> = {
  name: 'managed-cluster',
  users: 'scripts that maintain a production cluster',
  problems: ['rotation-unfinished'],
  requests: () => requests,
  async open({ build }) {
    const deployment = new Deployment();
    const { cwd } = deployment;
    await deployment.init(build);
    await deployment.useFreePorts();
    await deployment.start('server-0/kvraft.service');
    await deployment.start('server-1/kvraft-1.service');
    await deployment.untilPrints('auth status --json', /"on":true/);
    const versions = new Versions();
    return {
      async answer(request) {
        if (request === 'files') return setOf(Object.keys(deployment.modes()).toSorted());
        const env = { HOME: cwd, ...request.environment };
        const command = new Program(executableOf(build), request.arguments, {
          cwd,
          env,
          input: request.input ?? '',
        });
        return comparable(request, await command.ended(TIMEOUT_MS), versions);
      },
      close: () => deployment[Symbol.asyncDispose](),
    };
  },
};
