import { run } from './run.ts';
import { registerServer } from './server-command.ts';

/** Runs `kvraft server` and `kvraft pod`, which have a bundle of their own. The help for all commands is never shown from here. */
export function main(argv: readonly string[]): Promise<void> {
  return run(argv, {
    description: '',
    firstSteps: '',
    loadCommands: async (program, name) => {
      const register = name === 'pod' ? (await import('./pod-command.ts')).registerPod : registerServer;
      register(program.enablePositionalOptions());
    },
  });
}
