import {
  accessCommands,
  backupCommands,
  clientTools,
  keyCommands,
  ofClient,
} from './client/client-commands.ts';
import { dataCommands } from './client/data-commands.ts';
import { commandsOf, type LoadCommands } from './load-commands.ts';

/** All commands of the full package. */
export const loadCommands: LoadCommands = commandsOf({
  'Keys:': { ...keyCommands, ...clientTools },
  'Backup and migration:': {
    ...backupCommands,
    recover: async (program) => (await import('./recover/recover-command.ts')).registerRecover(program),
  },
  'Cluster:': {
    dev: async (program) => (await import('./dev-command.ts')).registerDev(program),
    init: async (program) => (await import('./init-command.ts')).registerInit(program),
    cert: async (program) => (await import('./secure/cert-command.ts')).registerCert(program),
    cluster: async (program) => (await import('./cluster-command.ts')).registerCluster(program),
    server: async (program) => (await import('./server-command.ts')).registerServer(program),
    pod: async (program) => (await import('./pod-command.ts')).registerPod(program),
    upgrade: async (program) => (await import('./upgrade-command.ts')).registerUpgrade(program),
    member: async (program) => (await import('./member-command.ts')).registerMember(program),
    leader: async (program) => (await import('./member-command.ts')).registerLeader(program),
    remove: async (program) => (await import('./member-command.ts')).registerRemove(program),
    transfer: async (program) => (await import('./member-command.ts')).registerTransfer(program),
    monitor: async (program) => (await import('./monitor-command.ts')).registerMonitor(program),
  },
  'Diagnosis:': {
    status: async (program) => (await import('./status-command.ts')).registerStatus(program),
    'slow-requests': async (program) =>
      (await import('./slow-requests-command.ts')).registerSlowRequests(program),
    top: async (program) => (await import('./top-command.ts')).registerTop(program),
    du: async (program) => (await import('./space/du-command.ts')).registerDu(program),
    compact: async (program) => (await import('./space/compact-command.ts')).registerCompact(program),
    probe: async (program) => (await import('./probe-command.ts')).registerProbe(program),
    'check-store': async (program) => (await import('./check-store-command.ts')).registerCheckStore(program),
  },
  'Access control:': accessCommands,
  'Tools:': {
    wal: async (program) => (await import('./wal-command.ts')).registerWal(program),
    check: async (program) => (await import('./check-command.ts')).registerCheck(program),
    'put-hash': ofClient(dataCommands['put-hash']),
    tester: async (program) => (await import('./tester-command.ts')).registerTester(program),
    lab: async (program) => (await import('./lab-command.ts')).registerLab(program),
    sim: async (program) => (await import('./sim-command.ts')).registerSim(program),
    soak: async (program) => (await import('./soak/soak-command.ts')).registerSoak(program),
  },
});
