import type { Command } from 'commander';
import type { ClientSession } from '../connection/session.ts';

/** Imports a command and returns the function that registers it. */
export type LoadDataCommand = () => Promise<(program: Command, session: ClientSession) => void>;

/** The commands that are also available in the shell, in help order. Each is imported on demand. */
export const dataCommands = {
  put: async () => (await import('../keys/put-command.ts')).registerPut,
  get: async () => (await import('../keys/get-command.ts')).registerGet,
  delete: async () => (await import('../keys/delete-command.ts')).registerDelete,
  ls: async () => (await import('../keys/list-command.ts')).registerList,
  range: async () => (await import('../keys/range-command.ts')).registerRange,
  watch: async () => (await import('../keys/watch-command.ts')).registerWatch,
  append: async () => (await import('../keys/append-command.ts')).registerAppend,
  incr: async () => (await import('../keys/incr-command.ts')).registerIncr,
  cas: async () => (await import('../keys/cas-command.ts')).registerCas,
  getset: async () => (await import('../keys/getset-command.ts')).registerGetset,
  getm: async () => (await import('../keys/getm-command.ts')).registerGetm,
  touch: async () => (await import('../keys/touch-command.ts')).registerTouch,
  history: async () => (await import('../keys/history-command.ts')).registerHistory,
  undo: async () => (await import('../backup/undo-command.ts')).registerUndo,
  redis: async () => (await import('../keys/redis-command.ts')).registerRedis,
  'put-hash': async () => (await import('../keys/put-hash-command.ts')).registerPutHash,
} satisfies Readonly<Record<string, LoadDataCommand>>;
