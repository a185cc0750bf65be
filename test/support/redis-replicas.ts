/** A primary and its replicas, as `kvraft redis-server` processes on this machine. */
import assert from 'node:assert/strict';
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { orNull } from '#dist/base/or-null.js';
import { serverPort } from '#dist/operations/admin/peer-port.js';
import { readConfig } from '#dist/server/config/config.js';
import { singleFileOf } from '#dist/server/config/plain-config.js';
import { openClusterKeys } from '#dist/server/security/cluster-secret.js';
import type { ServerStatus } from '#dist/server/status/status.js';
import { STEADY, until } from './processes.ts';
import { PATIENCE_MS, RedisService, type Started } from './redis-service.ts';

export const PASSWORD = 'secret';

/** For a test that needs to know the leader: a busy machine then causes no election. Without `t`, it applies to the whole file. */
export function preventElections(t?: TestContext): void {
  process.env['KVRAFT_ELECTION_TIMEOUT_MS'] = String(STEADY.electionTimeoutMs);
  t?.after(() => delete process.env['KVRAFT_ELECTION_TIMEOUT_MS']);
}

export interface Member {
  readonly service: RedisService;
  /** The flags of its next start. */
  flags: string[];
  process: Started;
}

export const askMember = ({ service }: Pick<Member, 'service'>, lines: string): Promise<unknown> =>
  service.ask(lines, { password: PASSWORD });

export const readOnlyFlags = ({ port }: RedisService): string[] => [
  ...['--masterauth', PASSWORD],
  ...['--replicaof', '127.0.0.1', String(port)],
];

/** For a replica that accepts writes. */
export const replicaFlags = (primary: RedisService): string[] => [
  '--replica-read-only',
  'no',
  ...readOnlyFlags(primary),
];

export async function launchMember(t: TestContext, flags: readonly string[], given?: RedisService) {
  const service = given ?? (await RedisService.create(t));
  const all = ['--requirepass', PASSWORD, ...flags];
  return { service, flags: all, process: service.launch('kvraft', all) } satisfies Member;
}

export function relaunch(member: Member): void {
  member.process = member.service.launch('kvraft', member.flags);
}

/** Resolves once the commands get this reply. Rejects with the server's log if it exits. */
export async function untilReply(member: Member, lines: string, expected: string | RegExp): Promise<void> {
  let reply = '';
  const check = async (): Promise<boolean> => {
    reply = String(await askMember(member, lines));
    return (
      member.process.exit !== null ||
      (typeof expected === 'string' ? reply === expected : expected.test(reply))
    );
  };
  const hasReply = await until(lines, check, PATIENCE_MS / 3).then(
    () => member.process.exit === null,
    () => false,
  );
  if (!hasReply) throw new Error(`${lines}: expected ${expected}, got ${reply}\n${member.process.log}`);
}

export const untilLogged = ({ process }: Member, text: RegExp): Promise<unknown> =>
  until(`the log has ${text}`, async () => text.test(process.log), PATIENCE_MS / 3).catch((error: Error) => {
    throw new Error(`${error.message}\n${process.log}`);
  });

/** The status of the member's own server, or null while it has none. */
export async function statusOf({ service }: Member): Promise<ServerStatus | null> {
  const config = orNull(() => readConfig(singleFileOf(join(service.directory, 'kvraft'))));
  if (config === null) return null;
  const row = await serverPort(config.servers[0]!, await openClusterKeys(config)).status();
  return row.up ? row : null;
}

/** Resolves once a member has applied a configuration of this size, which is not a joint one. */
export const untilMembers = (member: Member, voters: number, spares = 0): Promise<unknown> =>
  until(
    `the cluster has ${voters} voters and ${spares} spares`,
    async () => {
      const status = await statusOf(member);
      const isSettled =
        status?.leaderId != null && !status.reconfiguring && status.lastApplied === status.commitIndex;
      return isSettled && status.voters.length === voters && status.learners.length === spares;
    },
    PATIENCE_MS / 3,
  );

/** The first member is the primary. All of them accept writes when this resolves. */
export async function startReplicas(t: TestContext, count: number, ...flags: string[]): Promise<Member[]> {
  const members = [await launchMember(t, flags)];
  while (members.length < count)
    members.push(await launchMember(t, [...flags, ...replicaFlags(members[0]!.service)]));
  for (const member of members) await untilReply(member, 'SET started yes', 'OK');
  if (count >= 3) await untilMembers(members[0]!, 3, count - 3);
  return members;
}

export const volumeOf = ({ service }: Member): string => join(service.directory, 'kvraft');

export async function wipe(member: Member): Promise<void> {
  await member.process.stop('SIGKILL');
  for (const name of readdirSync(member.service.directory))
    rmSync(join(member.service.directory, name), { recursive: true });
}

export async function restart(
  member: Member,
  change: (flags: string[]) => string[] = (flags) => flags,
): Promise<void> {
  await member.process.stop();
  member.flags = change(member.flags);
  relaunch(member);
  assert.ok(await member.process.ready(), member.process.log);
}

/** A directory with the dump of a Redis that has run these commands. */
export async function usedByRedis(t: TestContext, commands: string): Promise<RedisService> {
  const service = await RedisService.create(t);
  const redis = await service.start('redis-server');
  await service.ask(commands);
  await redis.stop();
  return service;
}

/** Runs a command beside a member, and returns its output. */
export async function succeed({ service }: Member, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await service.kvraft(...args);
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}
