/**
 * The other Sentinels of a group. As in Redis, they find each other through hello messages on a channel of the master, and then send
 * them to each other directly:
 *
 *     ip,port,id,current epoch,master name,master ip,master port,configuration epoch
 *
 * Both epochs are always 0, so that a real Sentinel never takes its master from such a message.
 */
import { HELLO_CHANNEL } from '../../api/redis/hello-channel.ts';
import { ReplyError } from '../../api/collections/commands.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { ownAddressTowards } from '../../base/own-host.ts';
import type { RedisSocket } from '../../migration/redis/redis-socket.ts';
import { RespReader } from '../../migration/redis/resp.ts';
import { nameOf } from '../../server/protocols/redis/sentinel/addresses.ts';
import { failureOf } from '../redis-server/outgoing.ts';
import type { KnownSentinel, Login } from './config.ts';
import { FORGET_MS, TIMEOUT_MS, type Group, type GroupContext } from './group.ts';
import { Link } from './link.ts';

const GREET_EVERY_MS = 2_000;
/** A message on the master is a write to the cluster's log. Only a Sentinel that has missed the first one needs the others. */
const PUBLISH_EVERY_MS = 10_000;
const PEERS_MAX = 64;

export interface PeerContext extends GroupContext {
  /** This Sentinel. With an empty host, it announces the address from which it reaches the master. */
  readonly own: KnownSentinel;
  /** For the other Sentinels. */
  readonly login: Login;
}

/** Times are monotonic. */
export interface Peer extends KnownSentinel {
  readonly link: Link;
  isDown: boolean;
  /** Infinite while a message to it is in flight. */
  greetAtMs: number;
  /** When it last replied, and last sent a hello. Both start when it becomes known. */
  repliedMs: number;
  helloMs: number;
}

export class Peers {
  readonly #group: Group;
  readonly #context: PeerContext;
  readonly #peers = new Map<string, Peer>();
  /** The connections to the master at `address`. */
  #channel: { readonly address: string; readonly link: Link; subscriber: RedisSocket | null } | null = null;
  #publishAtMs = 0;
  #hasWarned = false;

  constructor(group: Group, context: PeerContext) {
    this.#group = group;
    this.#context = context;
    for (const known of group.config.sentinels) this.#meet(known);
  }

  get all(): Peer[] {
    return [...this.#peers.values()];
  }

  /** Must be called regularly. */
  tick(): void {
    const nowMs = nodeClock.monotonicMs();
    for (const peer of this.all) {
      if (nowMs - Math.max(peer.repliedMs, peer.helloMs) >= FORGET_MS) this.#forget(peer);
      else if (nowMs >= peer.greetAtMs) void this.#greet(peer);
    }
    if (this.#group.masterProbe?.report?.isMaster !== true) return;
    if (this.#channel?.address !== nameOf(this.#group.masterAddress)) this.#subscribe();
    else if (nowMs >= this.#publishAtMs) void this.#publish();
  }

  /** Handles a hello message, unless it is for another group. */
  receive(message: string): void {
    const [host = '', port = '', id = '', , name, ...rest] = message.split(',');
    const isValid = rest.length === 3 && /^[\w.:%-]{1,255},\d{1,5},[!-~]{40}$/.test(`${host},${port},${id}`);
    if (isValid && name === this.#group.config.name) this.#meet({ host, port: Number(port), id });
  }

  /** Forgets the Sentinels that do not respond. */
  reset(): void {
    for (const peer of this.all) if (peer.isDown) this.#forget(peer);
  }

  close(): void {
    for (const peer of this.all) this.#forget(peer);
    this.#unsubscribe();
  }

  #meet({ host, port, id }: KnownSentinel): void {
    const { own, dial, login, clientName } = this.#context;
    if (id === own.id) return;
    const nowMs = nodeClock.monotonicMs();
    const isThere = (peer: Peer): boolean => peer.host === host && peer.port === port;
    const known = this.#peers.get(id);
    if (known !== undefined && isThere(known)) return void (known.helloMs = nowMs);
    // It has moved, or has restarted with another id.
    for (const peer of this.all) if (peer.id === id || isThere(peer)) this.#forget(peer);
    if (this.#peers.size >= PEERS_MAX) return;
    const link = new Link(() => dial({ host, port }, login, TIMEOUT_MS), clientName);
    const peer = { host, port, id, link, isDown: false, greetAtMs: 0, repliedMs: nowMs, helloMs: nowMs };
    this.#peers.set(id, peer);
    this.#announce('+sentinel', peer);
  }

  #forget({ id, link }: Peer): void {
    link.close();
    this.#peers.delete(id);
  }

  #announce(channel: string, { host, port, id }: Peer): void {
    this.#group.announce(channel, 'sentinel', { data: { host, port }, sentinel: null, runId: id });
  }

  async #hello(): Promise<string> {
    const { own } = this.#context;
    const { master, masterAddress, config } = this.#group;
    const host = own.host || (await ownAddressTowards(masterAddress.host, masterAddress.port));
    return [host, own.port, own.id, 0, config.name, master.host, master.port, 0].join();
  }

  async #greet(peer: Peer): Promise<void> {
    peer.greetAtMs = Infinity;
    // The address is unknown while the monitored name does not resolve.
    const hello = await this.#hello().catch(() => null);
    if (this.#peers.get(peer.id) !== peer) return;
    const failure = await peer.link.ask([hello === null ? ['PING'] : ['PUBLISH', HELLO_CHANNEL, hello]]).then(
      () => '',
      // A Sentinel that refuses the message is running.
      (error: unknown) => (error instanceof ReplyError ? '' : failureOf(error).message),
    );
    peer.greetAtMs = nodeClock.monotonicMs() + GREET_EVERY_MS;
    if (failure === '') peer.repliedMs = nodeClock.monotonicMs();
    if (peer.isDown === (failure !== '') || this.#peers.get(peer.id) !== peer) return;
    peer.isDown = failure !== '';
    if (peer.isDown) this.#context.logger.warn({}, `cannot reach the Sentinel ${nameOf(peer)}: ${failure}`);
    this.#announce(peer.isDown ? '+sdown' : '-sdown', peer);
  }

  #unsubscribe(): void {
    this.#channel?.link.close();
    this.#channel?.subscriber?.close();
    this.#channel = null;
  }

  #subscribe(): void {
    this.#unsubscribe();
    const master = this.#group.masterAddress;
    const link = new Link(() => this.#group.open(master, TIMEOUT_MS), this.#context.clientName);
    this.#channel = { address: nameOf(master), link, subscriber: null };
    this.#publishAtMs = 0;
  }

  /** Subscribes first if necessary. Its own messages keep the subscription from timing out. */
  async #publish(): Promise<void> {
    const channel = this.#channel;
    if (channel === null) return;
    const group = this.#group;
    this.#publishAtMs = nodeClock.monotonicMs() + PUBLISH_EVERY_MS;
    try {
      if (channel.subscriber === null) {
        const socket = (channel.subscriber = group.open(group.masterAddress, 3 * PUBLISH_EVERY_MS));
        await socket.logIn(this.#context.clientName);
        const reply = await socket.startStream([group.command('subscribe'), HELLO_CHANNEL]);
        if (reply instanceof ReplyError) throw reply;
        this.#listen(socket).catch(() => channel.subscriber === socket && (channel.subscriber = null));
      }
      const hello = await this.#hello();
      if (this.#channel === channel)
        await channel.link.ask([[group.command('publish'), HELLO_CHANNEL, hello]]);
    } catch (error) {
      channel.subscriber?.close();
      channel.subscriber = null;
      this.#publishAtMs = Math.min(this.#publishAtMs, nodeClock.monotonicMs() + GREET_EVERY_MS);
      // The probes report a master that is down.
      if (this.#hasWarned || !/^(NOPERM|ERR unknown command)/.test(failureOf(error).message)) return;
      this.#hasWarned = true;
      this.#context.logger.warn(
        {},
        `cannot find other Sentinels without PUBLISH and SUBSCRIBE on ${HELLO_CHANNEL}: ${failureOf(error).message}`,
      );
    }
  }

  async #listen(socket: RedisSocket): Promise<void> {
    const reader = new RespReader();
    for await (const chunk of socket.bytes()) {
      reader.add(chunk);
      for (let reply = reader.next(); reply !== undefined; reply = reader.next())
        if (Array.isArray(reply) && typeof reply[2] === 'string') this.receive(reply[2]);
    }
  }
}
