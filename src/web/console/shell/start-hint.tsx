import { isLeaderless, placeOf } from '../api/cluster.ts';
import { Command } from './command.tsx';

const named = (ids: readonly number[]): string => ids.join(ids.length === 2 ? ' or ' : ', ');

/** How servers that are down are started again. */
export function StartHint({ ids }: { readonly ids: readonly number[] }) {
  const [first] = ids;
  if (first === undefined) return null;
  const host = ids.length === 1 ? placeOf(first)?.host : undefined;
  return (
    <div class="start-hint">
      <p>
        Start server {named(ids)} again, on {host ?? 'its machine'}, as it was started before:
      </p>
      {ids.map((id) => (
        <Command key={id} text={`kvraft server ${id}`} />
      ))}
      <p>
        Under systemd, that is <code>systemctl start kvraft</code>. It needs its data folder: if that is lost,{' '}
        {isLeaderless.value ? (
          <>
            the manual says what to do on its page <code>docs/members.md#recover-from-data-loss</code>.
          </>
        ) : (
          <>
            start it once with <code>--rebuild</code>, and it gets all data from the others.
          </>
        )}
      </p>
    </div>
  );
}

/** How a server gets its data back that has lost it. */
export const RebuildHint = ({ id }: { readonly id: number }) => (
  <div class="start-hint">
    <p>
      The others do not know the data folder with which server {id} runs, and refuse it. Stop it. If its old
      folder is still there, put that in its place. If not, start it once with:
    </p>
    <Command text={`kvraft server ${id} --rebuild`} />
    <p>It then gets all data from the others, as long as they have a leader.</p>
  </div>
);
