import { accessCommands, backupCommands, clientTools, keyCommands, ofClient } from './client-commands.ts';
import { dataCommands } from '../shell/data-commands.ts';
import { commandsOf, type LoadCommands } from './load-commands.ts';

/** All commands of the full package. */
export const loadCommands: LoadCommands = commandsOf({
  'From Redis to production (under systemd, start with install --redis):': {
    'redis-server': async (program) =>
      (await import('../serve/redis-server-command.ts')).registerRedisServer(program),
    adopt: async (program) => (await import('../setup/adopt-command.ts')).registerAdopt(program),
    install: async (program) => (await import('../setup/install-command.ts')).registerInstall(program),
    status: async (program) => (await import('../diagnosis/status-command.ts')).registerStatus(program),
  },
  'Keys:': { ...keyCommands, ...clientTools },
  'Backup and migration:': {
    ...backupCommands,
    recover: async (program) => (await import('../recover/recover-command.ts')).registerRecover(program),
    settle: async (program) => (await import('../recover/settle-command.ts')).registerSettle(program),
    detach: async (program) => (await import('../recover/settle-command.ts')).registerDetach(program),
  },
  'Cluster:': {
    dev: async (program) => (await import('../serve/dev-command.ts')).registerDev(program),
    init: async (program) => (await import('../setup/init-command.ts')).registerInit(program),
    cert: async (program) => (await import('../setup/cert-command.ts')).registerCert(program),
    secret: async (program) => (await import('../setup/secret-command.ts')).registerSecret(program),
    cluster: async (program) => (await import('../serve/cluster-command.ts')).registerCluster(program),
    server: async (program) => (await import('../serve/server-command.ts')).registerServer(program),
    pod: async (program) => (await import('../serve/pod-command.ts')).registerPod(program),
    upgrade: async (program) => (await import('../admin/upgrade-command.ts')).registerUpgrade(program),
    member: async (program) => (await import('../admin/member-command.ts')).registerMember(program),
    leader: async (program) => (await import('../admin/member-command.ts')).registerLeader(program),
    monitor: async (program) => (await import('../serve/monitor-command.ts')).registerMonitor(program),
  },
  'Access control:': {
    app: async (program) => (await import('../setup/app-command.ts')).registerApp(program),
    ...accessCommands,
    async token(program) {
      await accessCommands['token']?.(program);
      (await import('../recover/token-recovery.ts')).registerTokenRecovery(program);
    },
  },
  'Diagnosis and tools:': {
    'slow-requests': async (program) =>
      (await import('../diagnosis/slow-requests-command.ts')).registerSlowRequests(program),
    top: async (program) => (await import('../diagnosis/top-command.ts')).registerTop(program),
    du: async (program) => (await import('../space/du-command.ts')).registerDu(program),
    compact: async (program) => (await import('../space/compact-command.ts')).registerCompact(program),
    probe: async (program) => (await import('../diagnosis/probe-command.ts')).registerProbe(program),
    'check-store': async (program) =>
      (await import('../diagnosis/check-store-command.ts')).registerCheckStore(program),
    wal: async (program) => (await import('../diagnosis/wal-command.ts')).registerWal(program),
  },
  'Testing:': {
    check: async (program) => (await import('../verify/check-command.ts')).registerCheck(program),
    'put-hash': ofClient(dataCommands['put-hash']),
    tester: async (program) => (await import('../verify/tester-command.ts')).registerTester(program),
    lab: async (program) => (await import('../verify/lab-command.ts')).registerLab(program),
    sim: async (program) => (await import('../verify/sim-command.ts')).registerSim(program),
    soak: async (program) => (await import('../soak/soak-command.ts')).registerSoak(program),
  },
});
