import type { LeaderWatch } from './leader-watch.ts';

/** Where a request executes: on this server, or on the one named in the redirect line sent to the client. */
export type TextRoute = 'here' | { readonly redirect: string };

export interface RedirectsOptions {
  readonly watch: LeaderWatch;
  /** This server's configured id. */
  readonly ownId: number;
  /** The redirect line for each possible leader, by server id. */
  readonly lines: ReadonlyMap<number, string>;
}

/**
 * Decides between executing and redirecting a request when its turn comes. The reply comes from the log
 * whichever server leads at execution time, so a leader change in between cannot cause a wrong reply.
 */
export class Redirects {
  readonly #options: RedirectsOptions;
  /** The current redirect lines, which are replaced when a server's address changes. */
  lines: ReadonlyMap<number, string>;

  constructor(options: RedirectsOptions) {
    this.#options = options;
    this.lines = options.lines;
  }

  /** Null while no leader is known. */
  route(): TextRoute | null {
    const { watch, ownId } = this.#options;
    const { leader } = watch;
    if (leader === null) return null;
    const redirect = leader === ownId ? undefined : this.lines.get(leader);
    // A leader that is not in the configuration has no address to redirect to, so forward the request.
    return redirect === undefined ? 'here' : { redirect };
  }

  /** Calls back asynchronously when `route` may be known, or at the deadline. */
  whenRouted(deadlineMs: number, done: () => void): void {
    this.#options.watch.wait(deadlineMs, done);
  }
}
