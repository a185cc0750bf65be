/**
 * Compares watches. The servers batch events differently and deliver them at different times, so the tester collects the events of each
 * watch, and compares them whenever it has to: before a cancellation, a compaction or a change of permissions, and at the end.
 */
import { child, children, int, revisionIn, show, type Fields } from './codec.ts';
import { errorOf, type Call } from './endpoint.ts';
import { both, ETCD, KVRAFT, type Pair, type Side } from './servers.ts';
import { Diverged, RESPONSE_MS_MAX, type Request, type Session } from './session.ts';
import { ROOT } from './steps.ts';

/** The id of a response to a progress request, or to a watch that was not created. */
const NO_WATCH = -1n;
/** Both servers reject this request, and their response shows that they have handled the requests before it. */
const BARRIER: Fields = { create_request: { key: 'b', range_end: 'a' } };
/** etcd drops a progress request while a watch is catching up, so the tester repeats it. */
const POLL_MS = 25;
/** No sequence reaches a revision this far ahead. */
const UNREACHABLE = 1_000n;

/** The responses of one server on one stream, sorted by purpose. */
class Inbox {
  readonly call: Call;
  /** Responses to create and cancel requests, and the error that ended the stream. */
  readonly replies: Fields[] = [];
  readonly progress: Fields[] = [];
  /** For each watch: its events, and the response that ended it because of a compaction. */
  readonly #events = new Map<bigint, Fields[]>();
  /** The revision up to which each watch is known to be complete. */
  readonly #complete = new Map<bigint, bigint>();
  readonly #violated: (rule: string, response: Fields) => void;

  constructor(call: Call, violated: (rule: string, response: Fields) => void) {
    this.call = call;
    this.#violated = violated;
  }

  eventsOf(id: bigint): Fields[] {
    if (!this.#events.has(id)) this.#events.set(id, []);
    return this.#events.get(id) as Fields[];
  }

  until(isMet: () => boolean, timeoutMs: number): Promise<boolean> {
    return this.call.until(() => {
      for (const response of this.call.results.splice(0)) this.#sort(response);
      return isMet();
    }, timeoutMs);
  }

  async reply(): Promise<Fields> {
    await this.until(() => this.replies.length > 0, RESPONSE_MS_MAX);
    return this.replies.shift() ?? {};
  }

  #sort(response: Fields): void {
    const id = int(response, 'watch_id');
    const events = children(response, 'events');
    if (response['created'] === true) this.#complete.delete(id);
    if ('compact_revision' in response) this.eventsOf(id).push(response);
    else if ('created' in response || 'canceled' in response || errorOf(response))
      this.replies.push(response);
    else if (events.length === 0) {
      this.progress.push(response);
      for (const [each, revision] of this.#complete)
        if ((id === NO_WATCH || id === each) && revision < revisionIn(response))
          this.#complete.set(each, revisionIn(response));
    } else {
      const [first = 0n, last = 0n] = [events[0], events.at(-1)].map((event) => modRevisionOf(event ?? {}));
      if (first <= (this.#complete.get(id) ?? 0n))
        this.#violated('an event follows the end of its revision', response);
      if (last > revisionIn(response)) this.#violated('an event is newer than its header', response);
      if (response['fragment'] !== true) this.#complete.set(id, last);
      this.eventsOf(id).push(...events);
    }
  }
}

const modRevisionOf = (event: Fields): bigint => int(child(event, 'kv'), 'mod_revision');

interface Watch {
  readonly request: Request;
  /** The start revision that each server was given. */
  readonly start: Pair<bigint>;
  /** The same watch through the JSON gateway, which cannot take further requests. */
  readonly twins: Pair<Inbox> | null;
}

/** One gRPC stream to each server. */
interface Stream {
  readonly inboxes: Pair<Inbox>;
  readonly watches: Map<bigint, Watch>;
  /** True if the watches start at revisions that are never reached. They need their own stream, because etcd reports no progress on it. */
  readonly isAhead: boolean;
  /** The revision up to which the events were compared. */
  settledAt: bigint;
}

export class Watches {
  readonly #session: Session;
  readonly #streams = new Map<string, Stream>();

  constructor(session: Session) {
    this.#session = session;
  }

  async send(request: Request): Promise<void> {
    const fields = request.request;
    const start = int(child(fields, 'create_request'), 'start_revision');
    const stream = this.#streamFor(request.user ?? ROOT, start > this.#session.now + UNREACHABLE);
    if ('create_request' in fields) return this.#create(stream, request, start);
    if ('progress_request' in fields) {
      for (const each of this.#streams.values()) await this.#requestProgress(each, request);
      return;
    }
    await this.#settle(stream);
    const replies = await Promise.all(both((side) => repliesTo(stream.inboxes[side], fields)));
    this.#session.check(
      request,
      both((side) => ({ replies: replies[side] })),
    );
    if ('cancel_request' in fields) this.#forget(stream, int(child(fields, 'cancel_request'), 'watch_id'));
  }

  /** Waits for the events so far, and compares them. */
  async settle(): Promise<void> {
    for (const stream of this.#streams.values()) await this.#settle(stream);
  }

  close(): void {
    for (const stream of this.#streams.values()) {
      for (const id of stream.watches.keys()) this.#forget(stream, id);
      for (const { call } of stream.inboxes) call.cancel();
    }
    this.#streams.clear();
  }

  #inbox(side: Side, call: Omit<Request, 'request'>, request: Fields | null): Inbox {
    const server = side === ETCD ? 'etcd' : 'kvraft';
    return new Inbox(this.#session.open(side, call, request), (rule, response) =>
      this.#session.fail(`Watch: ${rule} in ${server}`, show(response)),
    );
  }

  #streamFor(user: string, isAhead: boolean): Stream {
    const name = `${user} ${isAhead}`;
    if (!this.#streams.has(name)) {
      const inboxes = both((side) => this.#inbox(side, { method: 'Watch', user }, null));
      this.#streams.set(name, { inboxes, watches: new Map(), isAhead, settledAt: 0n });
    }
    return this.#streams.get(name) as Stream;
  }

  async #create(stream: Stream, request: Request, wanted: bigint): Promise<void> {
    const session = this.#session;
    const { now, compacted, translation } = session;
    const create = child(request.request, 'create_request');
    const translated = translation.request('Watch', create, request.usesGaps === true && wanted > compacted);
    // A revision in the near future may fall anywhere in kvraft's transactions. So etcd's watch starts at the next revision, and its
    // events before kvraft's start are dropped.
    const isSoon = wanted > now && !stream.isAhead;
    const start: Pair<bigint> = isSoon
      ? [now + 1n, translation.revisions.exact(wanted)]
      : [wanted, int(translated, 'start_revision')];
    const requests = both((side) => ({ create_request: { ...create, start_revision: start[side] } }));
    // The twins come first. etcd catches up all watches together, so once it reports progress, a compaction cannot cancel its twin.
    const twins =
      request.json === undefined ? null : both((side) => this.#inbox(side, request, requests[side]));
    if (twins !== null) session.check(request, await Promise.all(both((side) => twins[side].reply())));
    const { inboxes } = stream;
    for (const side of [ETCD, KVRAFT] as const) inboxes[side].call.send(requests[side]);
    const replies = await Promise.all(both((side) => inboxes[side].reply()));
    session.check({ ...request, json: undefined }, replies);
    const isCreated = replies.map((reply) => reply['created'] === true && reply['canceled'] !== true);
    const isSame =
      isCreated[ETCD] === isCreated[KVRAFT] && replies[ETCD]['watch_id'] === replies[KVRAFT]['watch_id'];
    if (!isSame) this.close();
    if (!isSame || isCreated[ETCD] !== true) {
      for (const { call } of twins ?? []) call.cancel();
      return;
    }
    const id = int(replies[ETCD], 'watch_id');
    stream.watches.set(id, { request, start, twins });
    stream.settledAt = 0n;
    if (wanted <= 0n || wanted >= compacted) return;
    await inboxes[ETCD].until(() => inboxes[ETCD].eventsOf(id).length > 0, RESPONSE_MS_MAX);
    await this.#compareEvents(stream, id);
    // etcd keeps a compacted watch until the client cancels it.
    await Promise.all(both((side) => repliesTo(inboxes[side], { cancel_request: { watch_id: id } })));
    this.#forget(stream, id);
  }

  #forget(stream: Stream, id: bigint): void {
    for (const { call } of stream.watches.get(id)?.twins ?? []) call.cancel();
    stream.watches.delete(id);
  }

  async #settle(stream: Stream): Promise<void> {
    const session = this.#session;
    if (stream.settledAt === session.now || stream.watches.size === 0) return;
    if (!stream.isAhead) {
      // etcd reports no progress before the start of a watch.
      if ([...stream.watches.values()].some(({ start }) => start[ETCD] > session.now))
        await session.exchange({ method: 'Put', request: { key: 'c', value: 'tick' } });
      const inbox = stream.inboxes[ETCD];
      inbox.progress.length = 0;
      const isSynced = (): boolean => inbox.progress.some((each) => revisionIn(each) >= session.now);
      for (let waitedMs = 0; !isSynced(); waitedMs += POLL_MS) {
        if (waitedMs > RESPONSE_MS_MAX || inbox.call.isOver) throw new Error('etcd reports no progress');
        inbox.call.send({ progress_request: {} });
        await inbox.until(isSynced, POLL_MS);
      }
    }
    for (const id of stream.watches.keys()) await this.#compareEvents(stream, id);
    stream.settledAt = session.now;
  }

  async #compareEvents(stream: Stream, id: bigint): Promise<void> {
    const session = this.#session;
    const { request, start, twins } = stream.watches.get(id) as Watch;
    const isDue = (event: Fields): boolean =>
      !('kv' in event) || session.translation.revisions.exact(modRevisionOf(event)) >= start[KVRAFT];
    const collect = async (inboxes: Pair<Inbox>, id: bigint, count: number): Promise<number> => {
      const [etcd, kvraft] = both((side) => inboxes[side].eventsOf(id));
      await inboxes[ETCD].until(() => etcd.length >= count, session.patienceMs);
      await inboxes[KVRAFT].until(() => kvraft.length >= etcd.filter(isDue).length, session.patienceMs);
      // The response to an earlier progress request may have been taken for that to the latest.
      await inboxes[ETCD].until(() => etcd.filter(isDue).length >= kvraft.length, session.patienceMs);
      const all = etcd.splice(0);
      session.check(request, [{ events: all.filter(isDue) }, { events: kvraft.splice(0) }]);
      return all.length;
    };
    const count = await collect(stream.inboxes, id, 0);
    if (twins !== null)
      await collect(twins, int(child(request.request, 'create_request'), 'watch_id'), count);
  }

  async #requestProgress(stream: Stream, request: Request): Promise<void> {
    const session = this.#session;
    await this.#settle(stream);
    const { inboxes, watches } = stream;
    const newest = session.translation.revisions.exact(session.now);
    const starts = [...watches.values()].map(({ start }) => start[KVRAFT]);
    const isOwed = starts.length > 0 && starts.every((start) => start <= newest);
    const answers = await Promise.all(
      both(async (side) => {
        const inbox = inboxes[side];
        await inbox.until(() => true, 0);
        inbox.progress.length = 0;
        const latest = (): Fields | undefined =>
          inbox.progress.findLast((each) => each['watch_id'] === NO_WATCH);
        await repliesTo(inbox, request.request);
        if (isOwed) await inbox.until(() => latest() !== undefined, session.patienceMs);
        return latest();
      }),
    );
    const answer = answers[KVRAFT];
    if (isOwed)
      session.check(
        request,
        both((side) => ({ progress: answers[side] })),
      );
    else if (answer !== undefined && starts.some((start) => revisionIn(answer) < start - 1n))
      session.fail('Watch: progress before the start of a watch in kvraft', show(answer));
    else if (answer !== undefined) session.tolerate('Progress notifications');
    if (inboxes.some(({ call }) => call.isOver) && watches.size > 0) throw new Diverged();
  }
}

/** Sends a request that may have no response, and returns the responses up to that to the barrier. */
async function repliesTo(inbox: Inbox, request: Fields): Promise<Fields[]> {
  inbox.call.send(request);
  inbox.call.send(BARRIER);
  await inbox.until(() => inbox.replies.some((reply) => 'created' in reply), RESPONSE_MS_MAX);
  return inbox.replies.splice(0).filter((reply) => !('created' in reply));
}
