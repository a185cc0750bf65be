import { Button, Notice } from '../../ui/index.ts';
import { account } from '../api/account.ts';
import { isLeaderless, type ExpectedServer } from '../api/cluster.ts';
import { Told } from '../shell/command.tsx';
import type { Wish } from './member-dialog.tsx';

interface ExpectedProps {
  readonly servers: readonly ExpectedServer[];
  readonly onWish: (wish: Wish) => void;
}

/** Servers that were added or moved, and what is left to do until they are there. */
export const Expected = ({ servers, onWish }: ExpectedProps) => (
  <>
    {servers.map(({ id, isMove, remains }) => (
      <Notice key={id}>
        <Told text={remains} />
        {!isMove && account.value?.manages === true && (
          <Button disabled={isLeaderless.value} onClick={() => onWish({ change: 'remove', server: id })}>
            Expect it no more
          </Button>
        )}
      </Notice>
    ))}
  </>
);
