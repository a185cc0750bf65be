/** Checks that real objects have the members that a release declared. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createServer, KvraftError } from 'kvraft';
import { KvraftRateLimitStore } from 'kvraft/express-rate-limit';
import { KvraftSessionStore } from 'kvraft/express-session';
import { KeyvKvraft } from 'kvraft/keyv';
import { createCacheHandler, createUseCacheHandler } from 'kvraft/next-cache';
import { createPrng, defaultTuning, emptyState, memberId, openReplica, RawNode } from 'kvraft/raft';
import { RateLimiterKvraft } from 'kvraft/rate-limiter-flexible';
import { HistoryRecorder, startTestCluster } from 'kvraft/testing';
import { kvraftDriver } from 'kvraft/unstorage';
import { freePorts } from '../../support/ports.ts';
import type { DeclarationFiles, Declared, Node } from './declaration-files.ts';
import { moduleOf } from './flat-declarations.ts';
import { answersOf, typesOf, typesPath } from './records.ts';

/** Objects by the name under which their type is exported. */
export type Instances = Readonly<Record<string, object>>;

/** Calls `use` with an instance of each exported class, and of the interfaces that kvraft implements. */
export async function withInstances(use: (instances: Instances) => Promise<void>): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  using _ = { [Symbol.dispose]: () => rmSync(directory, { recursive: true }) };
  const [port = 0, ClientPort = 0, LogPort = 0] = await freePorts(3);
  await using replica = await openReplica({
    id: 0,
    servers: [{ id: 0, host: '127.0.0.1', port }],
    dataDir: join(directory, 'replica'),
    stateMachine: { apply: () => 0, snapshot: () => '', restore: () => undefined },
  });
  await using server = await createServer({
    id: 0,
    config: { servers: [{ Id: 0, Hostname: '127.0.0.1', ClientPort, LogPort }] },
    dataDir: join(directory, 'server'),
  });
  await using cluster = await startTestCluster({ servers: 1 });
  await using client = await cluster.client();
  await using lease = await client.lease();
  await using live = await client.live('live/');
  await using watch = client.watch();
  const election = client.election('election');
  await using leadership = await election.campaign();
  const [id, prng] = [memberId(0, 0), createPrng(1)];
  const instances = {
    Access: client.access,
    Client: client,
    Election: election,
    HistoryRecorder: new HistoryRecorder(() => 0),
    KeyvKvraft: new KeyvKvraft(client),
    KvraftDriver: kvraftDriver({ client }),
    KvraftError: new KvraftError('TIMEOUT', 'timed out'),
    KvraftRateLimitStore: new KvraftRateLimitStore(client),
    KvraftSessionStore: new KvraftSessionStore(client),
    Leadership: leadership,
    Lease: lease,
    LiveMap: live,
    NextCacheHandler: new (createCacheHandler(client))({}),
    NextUseCacheHandler: createUseCacheHandler(client),
    Prng: prng,
    Quotas: client.quotas,
    Range: client.range(),
    RateLimiterKvraft: new RateLimiterKvraft({ storeClient: client, points: 1, duration: 1 }),
    RawNode: new RawNode({ ...defaultTuning, id, prng, initial: emptyState([id]) }),
    Replica: replica,
    EmbeddedServer: server,
    TestCluster: cluster,
    Tuning: defaultTuning,
    Watch: watch,
  };
  await client.lock('lock', {}, (lock) => use({ ...instances, HeldLock: lock }));
}

/** Lists the values that a release exported, and the members that it declared, which do not exist now. */
export async function missingAtRunTime(release: string, instances: Instances): Promise<string[]> {
  const files = typesOf(release);
  const missing: string[] = [];
  for (const { request, answer } of answersOf(release, 'exports')) {
    const entry = request as string;
    const values = (await import(entry)) as Record<string, unknown>;
    for (const [name, type] of Object.entries(answer as object))
      if (typeof values[name] !== type) missing.push(`${name} of ${entry}`);
    const exported = files.exportsOf(typesPath(moduleOf(entry)));
    for (const [name, declared] of exported) {
      const instance = instances[name];
      const members = requiredMembers(files, declared);
      if (instance !== undefined)
        missing.push(
          ...members
            .filter((member) => !has(instance, member))
            .map((member) => `${name}.${keyOf(member).toString()}`),
        );
      else if (name in values && members.length > 0) missing.push(`an instance of ${name} to check`);
    }
  }
  return missing;
}

/** The own and inherited members of an interface. The records declare each class as an interface too. */
function requiredMembers(files: DeclarationFiles, declared: Declared): Node[] {
  const interfaces = files.nodesOf(declared).filter(({ type }) => type === 'TSInterfaceDeclaration');
  return interfaces.flatMap((node) => {
    const own = ((node['body'] as Node)['body'] as Node[]).filter(({ key, optional }) => key && !optional);
    const parents = (node['extends'] as { expression: { name: string } }[]).flatMap(
      ({ expression }) => files.resolve(declared.file, expression.name) ?? [],
    );
    return [...own, ...parents.flatMap((parent) => requiredMembers(files, parent))];
  });
}

/** A member's name, or its well-known symbol, such as `Symbol.asyncDispose`. */
function keyOf(member: Node): string | symbol {
  const { name, property } = member['key'] as { name: string; property?: { name: string } };
  return property === undefined ? name : (Reflect.get(Symbol, property.name) as symbol);
}

function has(instance: object, member: Node): boolean {
  const { typeAnnotation } = member['typeAnnotation'] as { typeAnnotation: Node };
  const key = keyOf(member);
  return typeAnnotation.type === 'TSFunctionType'
    ? typeof Reflect.get(instance, key) === 'function'
    : key in instance;
}
