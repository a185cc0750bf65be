import type { Load } from './load-commands.ts';
import { dataCommands, type LoadDataCommand } from '../shell/data-commands.ts';

/** Loads a client command with a session of its own. In the shell, commands share one session instead. */
export const ofClient =
  (load: LoadDataCommand): Load =>
  async (program) => {
    const { oneShotSession } = await import('../connection/one-shot-session.ts');
    (await load())(program, oneShotSession);
  };

const { 'put-hash': _check, ...data } = dataCommands;

/** The access control commands. */
export const accessCommands: Readonly<Record<string, Load>> = {
  context: async (program) => (await import('../connection/context-command.ts')).registerContext(program),
  user: ofClient(async () => (await import('../access/user-command.ts')).registerUser),
  role: ofClient(async () => (await import('../access/role-command.ts')).registerRole),
  token: ofClient(async () => (await import('../access/token-command.ts')).registerToken),
  auth: ofClient(async () => (await import('../access/auth-command.ts')).registerAuth),
  quota: ofClient(async () => (await import('../access/quota-command.ts')).registerQuota),
  settings: ofClient(async () => (await import('../access/settings-command.ts')).registerSettings),
};

/** The commands that read and write keys. */
export const keyCommands: Readonly<Record<string, Load>> = {
  ...Object.fromEntries(Object.entries(data).map(([name, load]) => [name, ofClient(load)])),
  edit: ofClient(async () => (await import('../keys/edit-command.ts')).registerEdit),
  lock: ofClient(async () => (await import('../keys/lock-command.ts')).registerLock),
};

/** The commands that copy data out of a cluster or into it. */
export const backupCommands: Readonly<Record<string, Load>> = {
  backup: ofClient(async () => (await import('../backup/backup-command.ts')).registerBackup),
  restore: ofClient(async () => (await import('../backup/restore-command.ts')).registerRestore),
  export: ofClient(async () => (await import('../migration/export-command.ts')).registerExport),
  load: ofClient(async () => (await import('../migration/load-command.ts')).registerLoad),
  import: async (program) => (await import('../migration/import-command.ts')).registerImport(program),
};

/** The tools that the client-only package also has. */
export const clientTools: Readonly<Record<string, Load>> = {
  shell: async (program) => (await import('../shell/shell-command.ts')).registerShell(program),
};
