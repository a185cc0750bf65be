import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { pause, retry } from '../../base/retry.ts';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { nodeClock } from '../../base/node-clock.ts';

const ANSWER_MS_MAX = 10_000;
/** Limits the `Retry-After` of a busy API server, so that a draining pod can still ask several times. */
const RETRY_AFTER_MS_MAX = 5_000;
/** A new pod needs the answers for up to eight claims together, which a busy API server would rarely give without retries. */
const CLAIM_RETRIES = 4;
const RETRY_MS = 250;
/** The name of the StatefulSet's volume claim template. */
const CLAIM = 'data';

/** What a pod needs to know about its StatefulSet. Both methods reject if the answer is unknown. */
export interface StatefulSet {
  /** The desired number of pods. */
  replicas(): Promise<number>;
  /** Whether the pod with this ordinal has a volume, even if the pod no longer exists. */
  hasVolume(ordinal: number): Promise<boolean>;
}

export interface StatefulSetLocation {
  readonly name: string;
  readonly namespace: string;
  /** The address of the Kubernetes API. */
  readonly host: string;
  readonly port: number;
  /** The directory with the service account's `token` and the API's `ca.crt`. */
  readonly credentials: string;
}

/** The fields of a Scale, a PersistentVolumeClaim and an error that are used here. */
interface ApiObject {
  readonly kind?: unknown;
  readonly message?: unknown;
  readonly details?: { readonly name?: unknown };
  readonly spec?: { readonly replicas?: unknown; readonly volumeName?: unknown };
}

/** Reads a StatefulSet from the Kubernetes API. A `GET` without a resource version is never served from a cache. */
export class ApiStatefulSet implements StatefulSet {
  readonly #location: StatefulSetLocation;
  /** No request is sent before this monotonic time. */
  #retryAtMs = 0;

  constructor(location: StatefulSetLocation) {
    this.#location = location;
  }

  async replicas(): Promise<number> {
    const { name, namespace } = this.#location;
    const path = `/apis/apps/v1/namespaces/${namespace}/statefulsets/${name}/scale`;
    const scale = await this.#get(path, 'Scale');
    if (scale === null) throw failure(path, 'the StatefulSet does not exist');
    // The API omits a value of zero.
    const { replicas = 0 } = scale.spec ?? {};
    if (typeof replicas === 'number' && Number.isInteger(replicas) && replicas >= 0) return replicas;
    throw failure(path, 'the response has no valid number of replicas');
  }

  async hasVolume(ordinal: number): Promise<boolean> {
    const { name, namespace } = this.#location;
    const path = `/api/v1/namespaces/${namespace}/persistentvolumeclaims/${CLAIM}-${name}-${ordinal}`;
    const claim = await retry(() => this.#get(path, 'PersistentVolumeClaim'), {
      delayMs: RETRY_MS,
      faultOf: (error, failures) => (failures <= CLAIM_RETRIES ? messageOf(error) : null),
    });
    // A claim that was never bound, such as that of a pod which could not be scheduled, holds no data.
    return claim?.spec?.volumeName !== undefined;
  }

  /** Returns null if the object does not exist. */
  async #get(path: string, kind: string): Promise<ApiObject | null> {
    const { status, body } = await this.#send(path).catch((error: unknown) => {
      throw failure(path, messageOf(error));
    });
    if (status === 200 && body.kind === kind) return body;
    // An API server that does not serve the path yet also responds with a 404, but its error names no object.
    const isAboutPath = body.message !== undefined && body.details?.name === undefined;
    if (status === 404 && body.kind === 'Status' && !isAboutPath) return null;
    throw failure(path, typeof body.message === 'string' ? body.message : `unexpected response (${status})`);
  }

  async #send(path: string): Promise<{ readonly status: number; readonly body: ApiObject }> {
    const { host, port, credentials } = this.#location;
    const waitMs = this.#retryAtMs - nodeClock.monotonicMs();
    if (waitMs > 0) await pause(waitMs);
    // The kubelet replaces the token before it expires.
    const token = await readFile(join(credentials, 'token'), 'utf8');
    const request = get({
      ...{ host, port, path },
      ca: await readFile(join(credentials, 'ca.crt')),
      headers: { Authorization: `Bearer ${token.trim()}`, Accept: 'application/json' },
      signal: AbortSignal.timeout(ANSWER_MS_MAX),
    });
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    // Later errors are also reported through the response.
    request.on('error', () => undefined);
    const retryAfterMs = Number(response.headers['retry-after']) * 1_000;
    if (retryAfterMs > 0)
      this.#retryAtMs = nodeClock.monotonicMs() + Math.min(retryAfterMs, RETRY_AFTER_MS_MAX);
    const status = response.statusCode ?? 0;
    // The API server's own 429, like the errors of a load balancer, is plain text.
    const body = await json(response).catch((error: unknown) => {
      if (status === 200) throw error;
    });
    return { status, body: Object(body) as ApiObject };
  }
}

const failure = (path: string, reason: string): KvraftError =>
  new KvraftError('UNREACHABLE', `cannot read ${path} from the Kubernetes API: ${reason}`, {
    retryable: true,
  });
