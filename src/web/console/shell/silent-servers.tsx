import { Notice } from '../../ui/index.ts';

/** A server that did not contribute its part of a response. */
export interface Silent {
  readonly server: number;
  /** The reason, phrased to follow the server's name. */
  readonly why: string;
}

/** Warns that data from some servers is missing. `what` is the subject and verb of the last sentence. */
export const SilentServers = ({
  silent,
  what,
}: {
  readonly silent: readonly Silent[];
  readonly what: string;
}) =>
  silent.length === 0 ? null : (
    <Notice tone="warn">
      {silent.map(({ server, why }) => `Server ${server} ${why}.`).join(' ')} {what} not shown.
    </Notice>
  );
