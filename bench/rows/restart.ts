import { firstAnswer } from '../systems/first-answer.ts';
import type { System } from '../systems/system.ts';
import { wires } from '../wires/wires.ts';

/** Starts a server that has ended, and returns the time until it answers a read of an existing key. */
export async function startAgain(system: System, index: number, key: number): Promise<number> {
  const startMs = performance.now();
  system.servers[index]?.start();
  const found = await firstAnswer(system.ports[index] ?? 0, wires[system.name], key);
  const firstAnswerMs = performance.now() - startMs;
  if (!found) throw new Error(`${system.name} lost a key over a restart`);
  await system.leader();
  return firstAnswerMs;
}

/** Kills a follower with SIGKILL, and starts it again. */
export async function restartFollower(system: System, key: number): Promise<number> {
  const follower = ((await system.leader()) + 1) % system.servers.length;
  const server = system.servers[follower];
  if (server === undefined) throw new Error('there is no follower');
  await server.kill('SIGKILL');
  return startAgain(system, follower, key);
}
