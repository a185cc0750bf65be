import { Notice } from '../../ui/index.ts';

/** A server that did not tell what it knows. */
export interface Silent {
  readonly server: number;
  /** Goes on behind its name. */
  readonly why: string;
}

/** Says whose part is missing in what the page shows; `what` begins that sentence. */
export const SilentServers = ({
  silent,
  what,
}: {
  readonly silent: readonly Silent[];
  readonly what: string;
}) =>
  silent.length === 0 ? null : (
    <Notice tone="warn">
      {silent.map(({ server, why }) => `Server ${server} ${why}.`).join(' ')} {what} missing here.
    </Notice>
  );
