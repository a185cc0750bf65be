import { commands, run, runForJson } from './commands.ts';
import type { Interface } from './interface.ts';
import { machine } from './machine.ts';
import { openOwnCluster, via, type Step } from './steps.ts';

const RECOVER = 'recover $leader --config config.json';

const steps: readonly Step[] = [
  ...via(commands, run('put a survives'), run(`${RECOVER} --yes`, 'code')),
  ...via(machine, { kill: 'follower' }),
  ...via(
    commands,
    run('status --config config.json --json', 'code', { until: '"no-quorum"' }),
    run(`${RECOVER} --dry-run`, 'code'),
    run(RECOVER, 'code'),
    run(`${RECOVER} --yes`, 'code'),
    run('get a'),
    runForJson('status --config config.json'),
  ),
  ...via(machine, { kill: 'leader' }),
  ...via(commands, run('status --config config.json', 'code')),
];

/** The exit codes of `kvraft status` and `kvraft recover` while a cluster loses its quorum and recovers. */
export const recovery: Interface<Step> = {
  name: 'recovery',
  users: 'scripts that recover a cluster',
  problems: ['config-outdated', 'only-copy'],
  requests: () => steps,
  open: openOwnCluster,
};
