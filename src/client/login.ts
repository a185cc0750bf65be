import { KvraftError } from '../common/errors.ts';
import { parseReply } from '../api/rpc/rpc-replies.ts';
import type { LoginRequest } from '../api/rpc/rpc-requests.ts';
import type { CredentialsProvider } from './credentials.ts';
import type { PendingRequest } from './pending-requests.ts';
import { timings } from './timings.ts';

/** The connection operations that a login needs. */
export interface LoginHost {
  ask(request: LoginRequest, pending: Omit<PendingRequest, 'bytes'>): void;
  /** Closes the connection, which is useless after a failed login. */
  close(error: KvraftError): void;
  giveUp(what: string): void;
}

/** Authenticates a connection when it opens, and again whenever the server stops accepting the credentials. */
export class Login {
  readonly #provide: CredentialsProvider;
  readonly #host: LoginHost;
  #state: 'idle' | 'awaiting-credentials' | 'awaiting-server' = 'idle';
  #ticks = 0;

  constructor(provide: CredentialsProvider, host: LoginHost) {
    this.#provide = provide;
    this.#host = host;
  }

  /** Logs in and calls `done` on success. Does nothing if a login is already in progress. */
  begin(done: () => void): void {
    if (this.#state !== 'idle') return;
    this.#state = 'awaiting-credentials';
    this.#ticks = 0;
    this.#provide((credentials) => {
      if (credentials instanceof KvraftError) return this.#host.close(credentials);
      this.#state = 'awaiting-server';
      const request = { type: 'login', ...credentials } as const;
      this.#host.ask(request, {
        isUrgent: true,
        read: (fields) => {
          parseReply.done(fields);
          return () => {
            this.#state = 'idle';
            done();
          };
        },
        fail: (reply) => {
          if (reply.kind === 'error') this.#host.close(reply.error);
        },
      });
    });
  }

  /** Checks the login's timeouts. Called every `tickMs`, with the number of ticks that the server has had no leader. */
  tick(leaderlessTicks: number, leaderlessTicksMax: number = timings.leaderlessTicksMax): void {
    if (this.#state === 'awaiting-server' && leaderlessTicks > leaderlessTicksMax)
      this.#host.giveUp('cannot authenticate this client because it has no leader');
    if (this.#state === 'awaiting-credentials' && ++this.#ticks > timings.credentialsTicksMax)
      this.#host.giveUp('was not sent any credentials: the credentials function timed out');
  }
}
