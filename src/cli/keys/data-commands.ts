import type { Command } from 'commander';
import type { ClientSession } from '../connection/session.ts';

/** Imports a command and returns the function that registers it. */
export type LoadDataCommand = () => Promise<(program: Command, session: ClientSession) => void>;

/** The commands that are also available in the shell, in help order. Each is imported on demand. */
export const dataCommands = {
  put: async () => (await import('./put-command.ts')).registerPut,
  get: async () => (await import('./get-command.ts')).registerGet,
  delete: async () => (await import('./delete-command.ts')).registerDelete,
  ls: async () => (await import('./list-command.ts')).registerList,
  range: async () => (await import('./range-command.ts')).registerRange,
  watch: async () => (await import('./watch-command.ts')).registerWatch,
  append: async () => (await import('./append-command.ts')).registerAppend,
  incr: async () => (await import('./incr-command.ts')).registerIncr,
  cas: async () => (await import('./cas-command.ts')).registerCas,
  getset: async () => (await import('./getset-command.ts')).registerGetset,
  getm: async () => (await import('./getm-command.ts')).registerGetm,
  touch: async () => (await import('./touch-command.ts')).registerTouch,
  history: async () => (await import('./history-command.ts')).registerHistory,
  undo: async () => (await import('./undo-command.ts')).registerUndo,
  redis: async () => (await import('./redis-command.ts')).registerRedis,
  'put-hash': async () => (await import('./put-hash-command.ts')).registerPutHash,
} satisfies Readonly<Record<string, LoadDataCommand>>;
