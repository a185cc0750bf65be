import { Button, Notice } from '../../ui/index.ts';
import { account } from '../api/account.ts';
import { isLeaderless, type ExpectedServer } from '../api/cluster.ts';
import { ServerText } from '../shell/command.tsx';
import type { MemberChange } from './member-dialog.tsx';

interface ExpectedProps {
  readonly servers: readonly ExpectedServer[];
  readonly onChangeRequest: (pendingChange: MemberChange) => void;
}

/** Lists servers that were added or moved but have not joined yet, with the remaining steps. */
export const Expected = ({ servers, onChangeRequest }: ExpectedProps) => (
  <>
    {servers.map(({ id, isMove, remains }) => (
      <Notice key={id}>
        <ServerText text={remains} />
        {!isMove && account.value?.manages === true && (
          <Button
            disabled={isLeaderless.value}
            onClick={() => onChangeRequest({ change: 'remove', server: id })}
          >
            Remove pending server
          </Button>
        )}
      </Notice>
    ))}
  </>
);
