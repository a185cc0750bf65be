/** The state of a Sentinel: its groups and its clients. It reports what the servers say, and is the witness of those with two voters. */
import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { decodeUtf8 } from '../../base/byte-strings.ts';
import type { Logger } from '../../base/logger.ts';
import { nameOf } from '../../server/protocols/redis/sentinel/addresses.ts';
import type { SentinelEvent } from '../../server/protocols/redis/sentinel/events.ts';
import type { GroupConfig, SentinelConfig } from './config.ts';
import { Group } from './group.ts';
import { HintFile, type GroupHint } from './hints.ts';
import { dialer } from './link.ts';
import { Peers, type PeerContext } from './peers.ts';
import { Scripts } from './scripts.ts';
import { Witness, type WitnessStore } from './witness.ts';

const TICK_MS = 100;

/** The events that Redis logs as warnings, and passes to the notification script. */
const WARNINGS = /^([+-](sdown|monitor)|\+(switch|reset)-master)$/;

export interface Monitored {
  readonly group: Group;
  readonly peers: Peers;
}

interface Subscriber {
  deliver(event: SentinelEvent): void;
}

export class Sentinel<Client extends Subscriber = Subscriber> {
  readonly config: SentinelConfig;
  readonly logger: Logger;
  readonly id: string;
  /** Unlike `id`, this changes with each start. */
  readonly runId = randomBytes(20).toString('hex');
  /** By master name. */
  readonly monitored = new Map<string, Monitored>();
  readonly clients = new Set<Client>();
  readonly scripts: Scripts;
  /** Called for SHUTDOWN. */
  onShutdown: () => void = () => undefined;
  readonly #context: PeerContext;
  readonly #hints: HintFile;
  readonly #ticks: NodeJS.Timeout;

  constructor(config: SentinelConfig, logger: Logger, grants: WitnessStore | null) {
    const { port, tls, directory, password } = config.process;
    this.config = config;
    this.logger = logger;
    this.scripts = new Scripts(directory, logger);
    // Several Sentinels can share a directory.
    this.#hints = new HintFile(join(directory, `kvraft-sentinel-${port || tls.port}.json`), logger);
    const hints = this.#hints.read();
    this.id = config.id || (hints?.id ?? randomBytes(20).toString('hex'));
    const ownPort =
      config.announced.port || (config.process.replication.usesTls && tls.port) || port || tls.port;
    this.#context = {
      ...{ dial: dialer(config, logger), logger, announcesHostnames: config.announcesHostnames },
      // The configuration can fix the other id, which would then outlast the grants.
      witness: new Witness(grants, () => randomBytes(8).toString('hex')),
      clientName: `sentinel-${this.id.slice(0, 8)}`,
      own: { host: config.announced.host, port: ownPort, id: this.id },
      login: config.login.password === '' ? { username: '', password } : config.login,
      deliver: (event) => this.clients.forEach((client) => client.deliver(event)),
      onEvent: (group, event) => this.#record(group, event),
    };
    const hinted = new Map(hints?.groups);
    for (const group of config.groups.values()) {
      const hint = hinted.get(group.name);
      // An edited address can mean another cluster.
      this.add(group, hint?.monitored === nameOf(group.monitored) ? hint : undefined);
    }
    this.#ticks = setInterval(() => this.#tick(), TICK_MS);
  }

  add(config: GroupConfig, hint?: GroupHint): Group {
    const group = new Group(config, hint, this.#context);
    this.monitored.set(config.name, { group, peers: new Peers(group, this.#context) });
    return group;
  }

  remove({ group, peers }: Monitored): void {
    group.announce('-monitor', 'master', { data: group.master, sentinel: null });
    group.close();
    peers.close();
    this.monitored.delete(group.config.name);
  }

  stop(): void {
    clearInterval(this.#ticks);
    for (const { group, peers } of this.monitored.values()) for (const each of [group, peers]) each.close();
  }

  #tick(): void {
    for (const { group, peers } of this.monitored.values()) {
      group.tick();
      if (group.isAnnouncing) peers.tick();
    }
    this.scripts.tick();
    const groups = Array.from(this.monitored, ([name, { group }]) => [name, group.hint] as const);
    this.#hints.write({ id: this.id, groups });
  }

  #record({ config }: Group, { channel, payload }: SentinelEvent): void {
    const text = decodeUtf8(payload);
    const isWarning = WARNINGS.test(channel);
    this.logger[isWarning && !channel.endsWith('monitor') ? 'warn' : 'info']({}, `${channel} ${text}`);
    const { notification, reconfiguration } = config.scripts;
    if (isWarning && notification !== '') this.scripts.add([notification, channel, text]);
    if (channel !== '+switch-master' || reconfiguration === '') return;
    // Scripts expect that one Sentinel has led the failover.
    const others = this.monitored.get(config.name)?.peers.all ?? [];
    const role = others.every(({ id, isDown }) => isDown || id > this.id) ? 'leader' : 'observer';
    const [name = '', ...addresses] = text.split(' ');
    this.scripts.add([reconfiguration, name, role, 'start', ...addresses]);
  }
}
