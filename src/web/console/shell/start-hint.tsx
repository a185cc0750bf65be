import { isLeaderless, endpointsOf } from '../api/cluster.ts';
import { Command } from './command.tsx';

const named = (ids: readonly number[]): string => ids.join(ids.length === 2 ? ' or ' : ', ');

/** Instructions for restarting servers that are down. */
export function StartHint({ ids }: { readonly ids: readonly number[] }) {
  const [first] = ids;
  if (first === undefined) return null;
  const host = ids.length === 1 ? endpointsOf(first)?.host : undefined;
  return (
    <div class="start-hint">
      <p>
        Restart server {named(ids)} on {host ?? 'its machine'} with the same options as before:
      </p>
      {ids.map((id) => (
        <Command key={id} text={`kvraft server ${id}`} />
      ))}
      <p>
        With systemd, run <code>systemctl start kvraft</code>. The server needs its data directory. If the
        directory is lost,{' '}
        {isLeaderless.value ? (
          <>
            follow <code>docs/recovery.md#a-majority-is-lost</code>.
          </>
        ) : (
          <>
            start the server once with <code>--rebuild</code> to copy all data from the other servers.
          </>
        )}
      </p>
    </div>
  );
}

/** Instructions for rebuilding a server that has lost its data. */
export const RebuildHint = ({ id }: { readonly id: number }) => (
  <div class="start-hint">
    <p>
      The other servers reject server {id} because they do not recognize its data directory. Stop the server.
      If the original directory still exists, put it back. Otherwise, start the server once with:
    </p>
    <Command text={`kvraft server ${id} --rebuild`} />
    <p>The server then copies all data from the other servers, provided that they have a leader.</p>
  </div>
);
