/** A production cluster with its applications, and what must hold for it after every procedure. */
import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Problem } from '#dist/api/http/problems.js';
import type { StatusRow } from '#dist/server/status/status.js';
import type { Program } from '../command.ts';
import { until } from '../processes.ts';
import { printedSteps } from './manual.ts';
import type { Machine, Site } from './site.ts';

export const BACKUP_HOST = '10.0.0.20';
const WAIT_MS = 120_000;

/** What a busy test machine, or the past of a cluster that is healthy now, can cause. */
const HARMLESS = ['disk-slow', 'server-throttled', 'recent-handover', 'logins-failing', 'backup-lagging'];

export class AgingCluster {
  readonly site: Site;
  /** By server ID. */
  readonly hosts = new Map<number, string>();
  /** The tokens that must never work again. */
  readonly revoked: string[] = [];
  /** Null while a recovery or a restore is about to change it. */
  clusterId: string | null = null;
  readonly #applications: Program[] = [];
  #holder: Program | null = null;
  #lastHost = 30;
  #checks = 0;

  constructor(site: Site) {
    this.site = site;
  }

  get backups(): string {
    return join(this.site.machine(BACKUP_HOST).files, 'var/lib/kvraft-backups/');
  }

  server(id: number): Machine {
    return this.site.machine(this.hosts.get(id) ?? '');
  }

  /** Boots a machine with a data disk at an address that no earlier one had. */
  async newHost(): Promise<string> {
    return (await this.site.boot(`10.0.0.${++this.#lastHost}`)).address;
  }

  read(file: string): string {
    return readFileSync(join(this.site.home, 'kvraft-cluster', file), 'utf8');
  }

  write(file: string, text: string): void {
    writeFileSync(join(this.site.home, 'kvraft-cluster', file), text);
  }

  /** Runs the next steps that a command has printed. */
  async follow(output: string): Promise<void> {
    const steps = printedSteps(output);
    assert.notDeepEqual(steps, [], output);
    for (const step of steps)
      await this.site.run(step.replace('<host>', BACKUP_HOST).replace('<location>', this.backups));
  }

  /** Kills a command once it has printed a line, unless it ends first. */
  async interrupt(command: string, line: RegExp): Promise<void> {
    const program = this.site.start(`exec ${command.trim()}`);
    program.process.stdout?.on('data', () => line.test(program.stdout) && program.process.kill('SIGKILL'));
    const { stdout, stderr } = await program.ended(WAIT_MS);
    assert.match(stdout, line, stderr);
  }

  /** Starts the queue's application again, with the current contents of its directory, or with code that defines `connection`. */
  async restartApplication(code?: string, directory = 'kvraft-cluster/clients/app'): Promise<void> {
    await this.stopApplication();
    const main = join(import.meta.dirname, 'application-main.js');
    const module = join(this.site.home, 'connection.mjs');
    if (code !== undefined) writeFileSync(module, `${code}\nexport { connection };`);
    this.#applications.push(
      this.site.start(`exec node ${main} ${code === undefined ? '' : module}`, directory),
    );
  }

  async stopApplication(): Promise<void> {
    const last = this.#applications.at(-1);
    last?.process.kill('SIGKILL');
    await last?.ended();
  }

  /** Takes the lock as a user whose token is never rotated. */
  async holdLock(): Promise<void> {
    await this.releaseLock();
    const script =
      'set -a; . ./environment; exec kvraft lock --ttl 60s locks/leader -- sh -c "echo held; exec sleep 1d"';
    const holder = (this.#holder = this.site.start(script, 'kvraft-cluster/clients/holder'));
    await until('the lock is held', async () => holder.stdout.includes('held'), WAIT_MS).catch(() =>
      assert.fail(holder.stderr),
    );
  }

  async releaseLock(): Promise<void> {
    this.#holder?.process.kill('SIGTERM');
    await this.#holder?.ended(WAIT_MS);
    this.#holder = null;
  }

  /** What all runs of the application have printed after this word. */
  printed(what: 'added' | 'done' | 'saved' | 'connected'): string[] {
    return this.#applications.flatMap(
      ({ stdout }) => stdout.match(new RegExp(`(?<=^${what} ).*(?=\n)`, 'gm')) ?? [],
    );
  }

  /** Waits until a new job is added, and every job that was acknowledged until then is done. */
  async jobsAreDone(): Promise<void> {
    const before = this.printed('added').length;
    const fail = (cause: unknown): never =>
      assert.fail(`${String(cause)}\n${this.#applications.at(-1)?.stderr.slice(-1_000)}`);
    await until('a job is added', async () => this.printed('added').length > before, WAIT_MS).catch(fail);
    const added = this.printed('added');
    const areDone = async (): Promise<boolean> => {
      const done = new Set(this.printed('done'));
      return added.every((name) => done.has(name));
    };
    await until('all acknowledged jobs are done', areDone, WAIT_MS).catch(fail);
  }

  async sessionsAreKept(): Promise<void> {
    const keys = this.printed('saved');
    const count = await this.site.run(`kvraft redis EXISTS ${keys.join(' ')}`);
    assert.equal(Number(/\d+/.exec(count)?.[0]), keys.length);
  }

  async status(): Promise<{ readonly servers: StatusRow[]; readonly problems: Problem[] }> {
    const { stdout, stderr } = await this.site.try('kvraft status --json');
    assert.notEqual(stdout, '', stderr);
    return JSON.parse(stdout) as Awaited<ReturnType<AgingCluster['status']>>;
  }

  reports(code: string): Promise<Problem> {
    const find = async () => (await this.status()).problems.find((problem) => problem.code === code);
    return until(`status reports ${code}`, find, WAIT_MS);
  }

  async backupRestores(): Promise<void> {
    const marker = `marker-${++this.#checks}.`;
    await this.site.run(`kvraft put ${marker} saved`);
    await this.site.eventually(
      `kvraft restore ${this.backups} --prefix ${marker} --into copy/${marker}; kvraft get copy/${marker}`,
      /^saved$/,
    );
  }

  async check(): Promise<void> {
    const { site, hosts } = this;
    let found: readonly Problem[] = [];
    const healthy = async (): Promise<StatusRow[] | false> => {
      const { servers, problems } = await this.status();
      // An old machine or client that still runs keeps trying to connect.
      found = problems.filter(
        ({ code, summary }) => !HARMLESS.includes(code) && !summary.includes('refusing TLS'),
      );
      return (
        found.length === 0 && servers.every((row) => row.up && row.voters.length === hosts.size) && servers
      );
    };
    await site.run('kvraft status --wait 2m');
    await this.backupRestores();
    const servers = await until('the cluster is healthy', healthy, WAIT_MS).catch(() =>
      assert.fail(JSON.stringify(found)),
    );
    for (const row of servers) {
      assert.ok(row.up);
      assert.equal(row.clusterId, (this.clusterId ??= row.clusterId));
      assert.deepEqual(new Map(row.places?.map(({ id, at }) => [id, at?.host])), hosts);
    }
    const refusals = this.revoked.map((token) => site.try(`KVRAFT_TOKEN=${token} kvraft get marker-1.`));
    for (const { code, stderr } of await Promise.all(refusals))
      assert.deepEqual([code, /token/.test(stderr)], [2, true], stderr);
    await this.jobsAreDone();
    await this.sessionsAreKept();
    assert.equal(this.#holder?.process.exitCode, null, this.#holder?.stderr);
  }
}
