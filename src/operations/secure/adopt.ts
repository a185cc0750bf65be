/**
 * `kvraft adopt`: writes the directory of a secure cluster for one that already runs (docs/adr/0082-adoption.md). The tokens are on the
 * disk before the cluster gets their hashes, and every later step can be repeated.
 */
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, statSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { assert } from '../../base/assert.ts';
import { PRIVATE_DIRECTORY } from '../../base/private-files.ts';
import { silentReporter, type Reporter } from '../../common/reporter.ts';
import { KvraftError } from '../../common/errors.ts';
import { hashOfToken, makeToken } from '../../common/token.ts';
import type { MemberChange } from '../../replication/replica/members/changes.ts';
import type { AdoptRequest, Survey } from '../../server/admin/adoption-requests.ts';
import { endpointsOf } from '../../server/config/configured-address.ts';
import { RECORD_FILE } from '../../server/members/cluster-record.ts';
import { addressesOf } from '../../server/security/legacy-scope.ts';
import { configFileText, newSecret, SECRET_FILE, type Files } from '../config/new-config.ts';
import { ADOPTION_FILE } from '../install/adoption-file.ts';
import { refused } from '../refused.ts';
import { planAdoption, type AdoptionPlan, type PlanOptions } from './adoption-plan.ts';
import { Authorities } from './authorities.ts';
import { Authority, keyText } from './authority.ts';
import {
  adoptionIn,
  bundleIds,
  entryOf,
  newestBundle,
  readText,
  recordFor,
  replaceKeys,
  serversIn,
} from './bundles.ts';
import { issueClient } from './certificates.ts';
import {
  authorityDirectory,
  clientDirectory,
  replace,
  serverDirectory,
  serverFiles,
  writeNew,
  type IssueOptions,
} from './cluster-directory.ts';
import { FIRST_USERS, firstClientFiles, usersText, type FirstUser } from './first-users.ts';

/** In the cluster's directory. */
const PROGRESS_FILE = 'adoption-progress.json';

/** What the command needs from the running cluster. Its fields are JSON, because another machine can relay them. */
export interface AdoptionMessage extends AdoptRequest {
  /** The servers to register afterwards. */
  readonly additions?: readonly MemberChange[];
}

export interface AdoptionAnswer {
  readonly survey: Survey;
  /** The text of the cluster secret, if the command has read it from a server's configuration. */
  readonly secret: string | null;
}

export interface AdoptOptions extends IssueOptions, PlanOptions {
  readonly dryRun?: true;
}

/** A server of the plan. */
export interface AdoptedServer {
  readonly id: number;
  readonly host: string;
  readonly isNew: boolean;
}

export interface Adopted {
  readonly servers: readonly AdoptedServer[];
  /** The names of the users for `clients/admin`, `clients/app` and `clients/backup`. */
  readonly users: readonly string[];
  readonly notes: readonly string[];
}

interface Progress {
  readonly clusterId: string;
  /** Set once all bundles are complete. */
  readonly written?: Adopted;
}

/** Null if the directory is new or empty. */
function readProgress(root: string): Progress | null {
  if (existsSync(join(root, PROGRESS_FILE))) return JSON.parse(readText(root, PROGRESS_FILE)) as Progress;
  if (!existsSync(root) || (statSync(root).isDirectory() && readdirSync(root).length === 0)) return null;
  throw refused(`${root} already exists: name a new or empty directory with --dir`);
}

const progressText = (progress: Progress): string => `${JSON.stringify(progress, null, 2)}\n`;

/** The directory appears in one step, with the CA and the tokens. */
async function begin(root: string, clusterId: string, tokens: readonly string[]): Promise<void> {
  const staged = `${resolve(root)}.partial`;
  const authority = await Authority.create();
  rmSync(staged, { recursive: true, force: true });
  mkdirSync(dirname(staged), { recursive: true });
  writeNew(staged, { [PROGRESS_FILE]: progressText({ clusterId }) });
  writeNew(authorityDirectory(staged), {
    'ca.pem': authority.certificateText,
    'ca.key': keyText(authority.key),
  });
  for (const [at, { name }] of FIRST_USERS.entries())
    writeNew(clientDirectory(staged, name), { token: tokens[at] ?? '' });
  renameSync(staged, root);
}

function withToken(user: FirstUser, text: string) {
  const token = hashOfToken(text);
  assert(token !== null, 'the command has written the token');
  return { ...user, token: token.id, hash: token.hash };
}

async function writeDirectory(
  { servers, earlierCa }: AdoptionPlan,
  { survey, secret }: AdoptionAnswer,
  tokens: readonly string[],
  options: IssueOptions,
): Promise<void> {
  const { dir: root, altName: altNames = [], days } = options;
  const authorities = new Authorities(root);
  if (earlierCa !== null) authorities.succeed(earlierCa);
  const { issuer, trusted } = authorities;
  const version = Date.now();
  for (const [at, { name }] of FIRST_USERS.entries()) {
    const files = firstClientFiles(name, tokens[at] ?? '', servers, trusted, version);
    for (const [file, text] of Object.entries(files)) replace(clientDirectory(root, name), file, text);
    if (survey.servers.some(({ tls }) => tls?.clientCertAuth))
      await issueClient(name, options, { isDryRun: false, reporter: silentReporter });
  }
  const users = FIRST_USERS.map((user, at) =>
    withToken({ ...user, name: survey.users[at] ?? '' }, tokens[at] ?? ''),
  );
  const entries = servers.map((server) => entryOf(server.id, endpointsOf(server)));
  // A new server may already be installed from an earlier run.
  const [earlierSecret] = bundleIds(root).map((id) => readText(serverDirectory(root, id), SECRET_FILE));
  const shared = {
    [SECRET_FILE]: (survey.servers.length > 1 ? secret : null) ?? earlierSecret ?? newSecret(),
    'users.json': usersText(users),
    'ca.pem': trusted,
  };
  for (const id of bundleIds(root)) rmSync(serverDirectory(root, id), { recursive: true });
  // The existing servers come first, and the records depend on their files.
  for (const server of servers) {
    const { id, settings, adoption } = server;
    const directory = serverDirectory(root, id);
    const own = { ...shared, 'config.json': configFileText(entries, settings) };
    const issued = Object.entries(await serverFiles(issuer, server, servers, own, { altNames, days }));
    const files: Files = {
      ...(adoption && { [ADOPTION_FILE]: `${JSON.stringify(adoption, null, 2)}\n` }),
      ...Object.fromEntries(issued.filter(([name]) => adoption?.files[name] === undefined)),
    };
    mkdirSync(directory, { recursive: true, mode: PRIVATE_DIRECTORY });
    replaceKeys(directory, files, version);
    replace(directory, RECORD_FILE, recordFor(root));
  }
}

/** The result for a complete directory whose cluster cannot be adopted again, as when a server is installed. */
function unchanged(
  root: string,
  hosts: readonly string[],
  written: Adopted,
  { message }: KvraftError,
  reporter: Reporter,
): Adopted {
  const servers = serversIn(newestBundle(root)).map(({ id, hostname: host }) => ({
    id,
    host,
    isNew: adoptionIn(root, id) === null,
  }));
  const known = servers.map(({ host }) => host.toLowerCase());
  if (hosts.some((host) => !known.includes(host)))
    throw refused(
      `${root} has ${servers.map(({ id, host }) => `server ${id} at ${host}`).join(', ')}, and cannot be written again (${message}). Once the first server is installed, change a host with kvraft member replace <id> <host>, or add one with kvraft member add`,
    );
  reporter.notice(
    `nothing was changed, because ${root} is complete, and its servers may be installed (${message})`,
  );
  return { ...written, servers };
}

/** `ask` sends a message to the running cluster. */
export async function adopt(
  hosts: readonly string[],
  options: AdoptOptions,
  ask: (message: AdoptionMessage) => Promise<AdoptionAnswer>,
  reporter: Reporter,
): Promise<Adopted> {
  const { dir: root } = options;
  const progress = readProgress(root);
  const tokens = FIRST_USERS.map(({ name }) =>
    progress === null ? makeToken().text : readText(clientDirectory(root, name), 'token').trim(),
  );
  const users = FIRST_USERS.map((user, at) => withToken(user, tokens[at] ?? ''));
  const { written } = progress ?? {};
  const trial = await ask({ users }).catch((error: unknown) => {
    if (written === undefined || !(error instanceof KvraftError)) throw error;
    return unchanged(root, hosts, written, error, reporter);
  });
  if (!('survey' in trial)) return trial;
  const { survey, secret } = trial;
  const { clusterId } = survey;
  if (progress !== null && progress.clusterId !== clusterId)
    throw refused(
      `${root} belongs to another cluster: name a new directory with --dir, and a new context with --name`,
    );
  const plan = planAdoption(
    survey,
    hosts,
    options,
    await addressesOf([...hosts, ...survey.servers.map(({ host }) => host)]),
  );
  assert(secret !== null || !needsSecret(survey), 'the caller has found the cluster secret');
  const servers = plan.servers.map(({ id, hostname: host, adoption }) => ({
    id,
    host,
    isNew: adoption === null,
  }));
  if (options.dryRun) return { servers, users: survey.users, notes: plan.notes };
  if (progress === null) await begin(root, clusterId, tokens);
  else replace(root, PROGRESS_FILE, progressText({ clusterId }));
  // Until a cluster keeps the addresses itself, it admits the servers in its configuration.
  const additions = plan.servers
    .filter(({ adoption }) => adoption === null && survey.arePlacesReplicated)
    .map((server) => ({ kind: 'add', server: server.id, place: endpointsOf(server), copy: false }) as const);
  const answer = await ask({ clusterId, users, additions });
  reporter.info(`The cluster has the users ${answer.survey.users.join(', ')}.`);
  await writeDirectory(plan, answer, tokens, options);
  const result = { servers, users: answer.survey.users, notes: plan.notes };
  replace(root, PROGRESS_FILE, progressText({ clusterId, written: result }));
  return result;
}

/** Servers that are installed one at a time must keep their secret. */
export const needsSecret = ({ servers }: Survey): boolean =>
  servers.length > 1 && servers.some(({ requiresSecret }) => requiresSecret);
