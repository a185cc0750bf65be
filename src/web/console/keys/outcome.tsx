import { Button, Dialog, Notice } from '../../ui/index.ts';
import { sentence } from '../api/request.ts';

interface OutcomeProps {
  readonly title: string;
  readonly summary: string;
  readonly warnings: readonly string[];
  readonly onClose: () => void;
}

export const Warnings = ({ warnings }: Pick<OutcomeProps, 'warnings'>) => (
  <>
    {warnings.map((warning) => (
      <Notice key={warning} tone="warn">
        {sentence(warning)}
      </Notice>
    ))}
  </>
);

/** The result of a task that needs attention, which a notification would show too briefly. */
export const Outcome = ({ title, summary, warnings, onClose }: OutcomeProps) => (
  <Dialog title={title} onClose={onClose} actions={<Button onClick={onClose}>Close</Button>}>
    <p>{sentence(summary)}</p>
    <Warnings warnings={warnings} />
  </Dialog>
);
