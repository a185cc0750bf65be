import { run } from './registry/run.ts';
import { registerServer } from './serve/server-command.ts';

/** Runs `kvraft server`, `redis-server` and `pod`, which have a bundle of their own. The help for all commands is never shown from here. */
export function main(argv: readonly string[]): Promise<void> {
  return run(argv, {
    description: '',
    loadCommands: async (program, name) => {
      program.enablePositionalOptions();
      if (name === 'pod') (await import('./serve/pod-command.ts')).registerPod(program);
      else if (name === 'server') registerServer(program);
      else (await import('./serve/redis-server-command.ts')).registerRedisServer(program);
    },
  });
}
