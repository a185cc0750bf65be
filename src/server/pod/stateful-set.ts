import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { KvraftError, messageOf } from '../../base/errors.ts';

const ANSWER_MS_MAX = 10_000;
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
  readonly spec?: { readonly replicas?: unknown; readonly volumeName?: unknown };
}

/** Reads a StatefulSet from the Kubernetes API. A `GET` without a resource version is never served from a cache. */
export class ApiStatefulSet implements StatefulSet {
  readonly #location: StatefulSetLocation;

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
    const claim = await this.#get(path, 'PersistentVolumeClaim');
    // A claim that was never bound, such as that of a pod which could not be scheduled, holds no data.
    return claim?.spec?.volumeName !== undefined;
  }

  /** Returns null if the object does not exist. */
  async #get(path: string, kind: string): Promise<ApiObject | null> {
    const { status, body } = await this.#send(path).catch((error: unknown) => {
      throw failure(path, messageOf(error));
    });
    if (status === 200 && body.kind === kind) return body;
    if (status === 404 && body.kind === 'Status') return null;
    throw failure(path, typeof body.message === 'string' ? body.message : `unexpected response (${status})`);
  }

  async #send(path: string): Promise<{ readonly status: number; readonly body: ApiObject }> {
    const { host, port, credentials } = this.#location;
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
    return { status: response.statusCode ?? 0, body: Object(await json(response)) as ApiObject };
  }
}

const failure = (path: string, reason: string): KvraftError =>
  new KvraftError('UNREACHABLE', `cannot read ${path} from the Kubernetes API: ${reason}`, {
    retryable: true,
  });
