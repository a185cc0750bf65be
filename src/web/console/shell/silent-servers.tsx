import type { MissingServer } from '../../../api/http/usage.ts';
import { Notice } from '../../ui/index.ts';

/** Warns that data from some servers is missing. `what` is the subject and verb of the last sentence. */
export const SilentServers = ({
  silent,
  what,
}: {
  readonly silent: readonly MissingServer[];
  readonly what: string;
}) =>
  silent.length === 0 ? null : (
    <Notice tone="warn">
      {silent.map(({ server, why }) => `Server ${server} ${why}.`).join(' ')} {what} not shown.
    </Notice>
  );
