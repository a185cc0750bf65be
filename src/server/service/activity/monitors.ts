import type { Clock } from '../../../base/clock.ts';
import type { Principal } from '../access/principal.ts';
import { feedLine, isOfOtherProtocol, type FeedPage } from './command-feed.ts';

const POLL_EVERY_MS = 100;

/** A connection that has sent MONITOR. */
export interface Monitor {
  readonly principal: Principal;
  show(lines: readonly string[]): void;
  kill(): void;
}

export interface Feeds {
  readonly responses: readonly { readonly server: number; readonly answer: FeedPage }[];
  readonly silent: readonly { readonly server: number; readonly why: string }[];
}

/** Reads the feed of each server from its cursor, and calls back later. */
export type ReadFeeds = (cursors: ReadonlyMap<number, number>, done: (feeds: Feeds) => void) => void;

/** Polls the command feeds of all servers while this server has a client that runs MONITOR. */
export class Monitors {
  readonly #clock: Clock;
  readonly #read: ReadFeeds;
  readonly #monitors = new Set<Monitor>();
  /** The monitors that wait for the next poll to start, with their callbacks. */
  readonly #joining = new Map<Monitor, () => void>();
  readonly #cursors = new Map<number, number>();
  #silent: ReadonlySet<number> = new Set();
  #isPolling = false;

  constructor(clock: Clock, read: ReadFeeds) {
    this.#clock = clock;
    this.#read = read;
  }

  has(monitor: Monitor): boolean {
    return this.#monitors.has(monitor);
  }

  /** Calls back once all servers that respond record their commands. The caller must have checked the permission. */
  add(monitor: Monitor, done: () => void): void {
    this.#joining.set(monitor, done);
    if (!this.#isPolling) this.#poll();
  }

  remove(monitor: Monitor): void {
    this.#monitors.delete(monitor);
  }

  readonly #poll = (): void => {
    this.#isPolling = this.#monitors.size + this.#joining.size > 0;
    if (!this.#isPolling) return this.#cursors.clear();
    const joining = [...this.#joining];
    this.#joining.clear();
    this.#read(this.#cursors, (feeds) => {
      this.#clock.setTimer(POLL_EVERY_MS, this.#poll);
      const lines = this.#linesOf(feeds);
      for (const monitor of this.#monitors) this.#show(monitor, lines);
      for (const [monitor, done] of joining) {
        this.#monitors.add(monitor);
        monitor.principal.guard.run(done);
        this.#show(monitor, feeds.silent.map(this.#silenceNotice));
      }
    });
  };

  #show(monitor: Monitor, lines: readonly string[]): void {
    const { guard, enforcedPermissions: permissions } = monitor.principal;
    const isAllowed =
      permissions === null || (permissions.administers('monitor') && !permissions.denies('monitor'));
    const seesAll = permissions?.administersAllProtocols('monitor') !== false;
    const shown = seesAll ? lines : lines.filter((line) => !isOfOtherProtocol(line));
    guard.run(() => (isAllowed ? monitor.show(shown) : monitor.kill()));
  }

  #linesOf({ responses, silent }: Feeds): string[] {
    const notices = silent.filter(({ server }) => !this.#silent.has(server)).map(this.#silenceNotice);
    this.#silent = new Set(silent.map(({ server }) => server));
    for (const { server, answer } of responses) {
      this.#cursors.set(server, answer.next);
      if (answer.lost > 0)
        notices.push(this.#notice(`${answer.lost} commands of server ${server} are missing`));
    }
    return notices.concat(responses.flatMap(({ answer }) => answer.lines).sort());
  }

  readonly #silenceNotice = ({ server, why }: Feeds['silent'][number]): string =>
    this.#notice(`server ${server} ${why}: its commands are missing`);

  /** A notice has the form of a command, from an address with a port, because clients parse every line. */
  #notice(text: string): string {
    return feedLine(Math.floor(this.#clock.wallMs()) * 1_000, 0, 'kvraft:0', ['echo', text]);
  }
}
