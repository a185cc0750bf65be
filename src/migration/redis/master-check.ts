/**
 * Confirms that a Redis is still the master. After a failover, the old master accepts writes and looks healthy until Sentinel
 * demotes it, which takes ten seconds or, if it is cut off, much longer. So the evidence must come from Sentinels and replicas.
 */
import { HELLO_CHANNEL } from '../../api/redis/hello-channel.ts';
import { KvraftError } from '../../common/errors.ts';
import type { Reporter } from '../../common/reporter.ts';
import { infoAt, masterOf, type Server } from './master.ts';
import type { RedisConnection } from './redis-connection.ts';
import { readInfo, replicasOf, type RedisInfo } from './redis-info.ts';
import { movedTo, type RedisEndpoint } from './redis-socket.ts';
import { readHellos, type Hello } from './sentinel-hellos.ts';
import { askSentinel, isSameAddress, type Sentinels } from './sentinels.ts';
import { askIfAllowed } from './survey.ts';

/** The addresses that servers announce may not be reachable from this machine. */
const ANNOUNCED_TIMEOUT_MS = 2_000;

export class NotMaster extends KvraftError {
  constructor(message: string) {
    super('ABORTED', message);
  }
}

export class MasterCheck {
  /** False if no Sentinel has been monitoring the server. */
  mayHaveSentinels: boolean;
  readonly #connection: RedisConnection;
  readonly #reporter: Reporter;
  /** All replicas that have been seen, by their addresses. */
  readonly #replicas = new Map<string, RedisEndpoint>();
  /** The most Sentinels that have been heard at one time. */
  #sentinelCount = 0;
  /** The address that Sentinel had for a master's process at the previous check. */
  #previous: { readonly runId: string; readonly hello: Hello } | null = null;
  #hasWarned = false;

  constructor(connection: RedisConnection, reporter: Reporter) {
    this.#connection = connection;
    this.#reporter = reporter;
    this.mayHaveSentinels = connection.sentinels !== null;
  }

  /** Remembers the replicas in the server's INFO, because a failover promotes one of them. */
  noteReplicas(info: RedisInfo): void {
    const { endpoint } = this.#connection;
    for (const replica of replicasOf(info).filter(({ port }) => port > 0)) {
      const moved = { ...movedTo(endpoint, replica), timeoutMs: ANNOUNCED_TIMEOUT_MS };
      this.#replicas.set(moved.address, moved);
    }
  }

  /** Call this before a copy, and again before reporting its success. For a replica, it checks the master of that replica. */
  async confirm(): Promise<void> {
    const { send, sentinels } = this.#connection;
    const info = await readInfo(send);
    const { endpoint } = this.#connection;
    if (sentinels !== null) return confirmWith(sentinels, endpoint);
    const master = await masterOf({ endpoint, info });
    await this.#checkHellos(master, info);
    await this.#checkReplicas(master);
  }

  async #checkHellos(master: Server, info: RedisInfo): Promise<void> {
    const { send, endpoint } = this.#connection;
    const counts = (await askIfAllowed(send, 'PUBSUB', 'NUMSUB', HELLO_CHANNEL)) as [string, number] | null;
    // Without PUBSUB, any subscription may be that of a Sentinel.
    const subscribers = counts?.[1] ?? (Number(info.fields.get('pubsub_channels')) > 0 ? Infinity : 0);
    if (subscribers + this.#sentinelCount === 0) return;
    this.mayHaveSentinels = true;
    const hellos = await readHellos(endpoint, Math.max(subscribers, this.#sentinelCount));
    if (hellos === null) return this.#warnOfMissingPermission(master.info);
    const [newest] = hellos.sort((a, b) => b.epoch - a.epoch);
    if (newest !== undefined && !(await this.#isAnnounced(master, newest))) {
      const [sentinel, next] = [newest.sentinel, newest.master].map(
        (each) => movedTo(endpoint, each).address,
      );
      throw replaced(
        master.endpoint,
        `Sentinel has promoted ${next}`,
        `redis${endpoint.tls === null ? '' : 's'}+sentinel://${sentinel}/${encodeURIComponent(newest.name)}`,
      );
    }
    if (this.#sentinelCount > 0 && 2 * hellos.length <= this.#sentinelCount)
      throw new NotMaster(
        `only ${hellos.length} of ${this.#sentinelCount} Sentinels still reach Redis at ${endpoint.address}, so the others may have replaced it: ` +
          'run the command again with the address of the current master',
      );
    this.#sentinelCount = Math.max(this.#sentinelCount, hellos.length);
  }

  /** Sentinel can know the master by another address. Any client can publish a hello, so its addresses get no password. */
  async #isAnnounced({ endpoint, info }: Server, hello: Hello): Promise<boolean> {
    const [runId, previous] = [info.fields.get('run_id') ?? '', this.#previous];
    this.#previous = { runId, hello };
    if (isSameAddress(hello.master, endpoint)) return true;
    const anonymous = { username: '', password: '', timeoutMs: ANNOUNCED_TIMEOUT_MS };
    const sentinel = { ...movedTo(endpoint, hello.sentinel), ...anonymous };
    const view = await askSentinel(sentinel, hello.name).catch(() => null);
    if (view !== null) return view.runId === runId;
    if (previous?.runId === runId) return isSameAddress(previous.hello.master, hello.master);
    this.#reporter.warn(
      `cannot confirm that ${endpoint.address} is the master that Sentinel knows as ${movedTo(endpoint, hello.master).address}: a redis+sentinel:// URL can`,
    );
    return true;
  }

  async #checkReplicas({ endpoint, info }: Server): Promise<void> {
    this.noteReplicas(info);
    const attached = replicasOf(info);
    const gone = [...this.#replicas.values()].filter(
      (replica) => !attached.some((each) => isSameAddress(each, replica)),
    );
    const states = await Promise.all(gone.map((replica) => infoAt(replica).catch(() => null)));
    const history = info.fields.get('master_replid');
    const promoted = gone.find((_, at) => {
      const fields = states[at]?.fields;
      return fields?.get('role') === 'master' && fields.get('master_replid2') === history;
    });
    if (promoted !== undefined)
      throw replaced(
        endpoint,
        `its replica ${promoted.address} has been promoted`,
        'the address of the current master',
      );
  }

  #warnOfMissingPermission(master: RedisInfo): void {
    if (this.#hasWarned || !replicasOf(master).some(({ port }) => port > 0)) return;
    this.#hasWarned = true;
    this.#reporter.warn(
      `if Sentinel monitors this Redis, a failover can go unnoticed: use a redis+sentinel:// URL, or give the user +subscribe &${HELLO_CHANNEL}`,
    );
  }
}

async function confirmWith(sentinels: Sentinels, endpoint: RedisEndpoint): Promise<void> {
  const view = await sentinels.ask();
  if (!isSameAddress(view, endpoint))
    throw replaced(endpoint, `Sentinel has promoted ${movedTo(endpoint, view).address}`, 'the same URL');
  if (view.doubt !== null)
    throw new NotMaster(
      `cannot confirm that Redis at ${endpoint.address} is the master, because ${view.doubt}: run the command again when that has ended`,
    );
}

const replaced = ({ address }: RedisEndpoint, evidence: string, url: string): NotMaster =>
  new NotMaster(
    `Redis at ${address} is no longer the master, because ${evidence}: run the command again with ${url}`,
  );
