import { Button, Notice } from '../../ui/index.ts';
import { account } from '../api/account.ts';
import { isLeaderless, type ExpectedServer } from '../api/cluster.ts';
import { Told } from '../shell/command.tsx';
import type { Wish } from './member-dialog.tsx';

interface ExpectedProps {
  readonly servers: readonly ExpectedServer[];
  readonly onWish: (wish: Wish) => void;
}

/** Lists servers that were added or moved but have not joined yet, with the remaining steps. */
export const Expected = ({ servers, onWish }: ExpectedProps) => (
  <>
    {servers.map(({ id, isMove, remains }) => (
      <Notice key={id}>
        <Told text={remains} />
        {!isMove && account.value?.manages === true && (
          <Button disabled={isLeaderless.value} onClick={() => onWish({ change: 'remove', server: id })}>
            Remove pending server
          </Button>
        )}
      </Notice>
    ))}
  </>
);
