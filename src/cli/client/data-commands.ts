import type { Command } from 'commander';
import type { ClientSession } from './session.ts';

/** Imports a command and returns the function that registers it. */
export type LoadDataCommand = () => Promise<(program: Command, session: ClientSession) => void>;

/** The commands that are also available in the shell, in help order. Each is imported on demand. */
export const dataCommands = {
  put: async () => (await import('./put-command.ts')).registerPut,
  append: async () => (await import('./append-command.ts')).registerAppend,
  get: async () => (await import('./get-command.ts')).registerGet,
  history: async () => (await import('./history-command.ts')).registerHistory,
  undo: async () => (await import('./undo-command.ts')).registerUndo,
  getm: async () => (await import('./getm-command.ts')).registerGetm,
  cas: async () => (await import('./cas-command.ts')).registerCas,
  delete: async () => (await import('./delete-command.ts')).registerDelete,
  incr: async () => (await import('./incr-command.ts')).registerIncr,
  touch: async () => (await import('./touch-command.ts')).registerTouch,
  getset: async () => (await import('./getset-command.ts')).registerGetset,
  ls: async () => (await import('./list-command.ts')).registerList,
  range: async () => (await import('./range-command.ts')).registerRange,
  watch: async () => (await import('./watch-command.ts')).registerWatch,
  'put-hash': async () => (await import('./put-hash-command.ts')).registerPutHash,
} satisfies Readonly<Record<string, LoadDataCommand>>;
