import type { ComponentChildren, VNode } from 'preact';
import { useEffect } from 'preact/hooks';
import type { Access } from '../../../api/http/access.ts';
import { Button, Notice, type Column, type IconName } from '../../ui/index.ts';
import { access, accessFault, isChangeable, watchAccess } from '../api/access.ts';
import { account } from '../api/account.ts';
import { isReached, textOfError } from '../api/request.ts';
import './access.css';
import { closeDialog, dialog } from './change-dialog.tsx';

export const manages = (): boolean => account.value?.manages === true;

interface AccessPageProps {
  readonly title: string;
  /** The notice for users other than administrators. */
  readonly restriction: string;
  readonly children: (state: Access) => ComponentChildren;
}

/** The frame of the views of users and quotas. It loads their data, and explains why it cannot be changed. */
export function AccessPage({ title, restriction, children }: AccessPageProps) {
  useEffect(watchAccess, []);
  useEffect(() => closeDialog, []);
  const state = access.value;
  const fault = accessFault.value;
  return (
    <div class="admin">
      <h1>{title}</h1>
      {!manages() && <Notice>{restriction}</Notice>}
      {fault !== null && isReached.value && <Notice tone="bad">{textOfError(fault)}</Notice>}
      {state === null ? fault === null && <p class="quiet">Loading …</p> : children(state)}
      {dialog.value}
    </div>
  );
}

interface OpenProps {
  /** The accessible name. */
  readonly label: string;
  /** The visible text, if it is shorter than the label. Null shows only the icon. */
  readonly text?: string | null;
  readonly icon?: IconName;
  readonly kind?: 'plain' | 'primary' | 'quiet';
  readonly opens: VNode;
}

/** A button that opens a dialog. It is disabled while the cluster cannot accept changes. */
export const Open = ({ label, text = label, opens, ...style }: OpenProps) => (
  <Button {...style} aria-label={label} disabled={!isChangeable.value} onClick={() => (dialog.value = opens)}>
    {text ?? undefined}
  </Button>
);

/** A column whose cells repeat its title on phones, where tables have no header. */
export const titled = <Row,>(column: Column<Row>): Column<Row> => ({
  ...column,
  cell: (row) => (
    <span class="titled" data-title={column.title}>
      <span>{column.cell(row)}</span>
    </span>
  ),
});

export const actionsColumn = <Row,>(cell: (row: Row) => ComponentChildren): Column<Row> => ({
  title: 'Actions',
  isNumber: true,
  cell: (row) => <span class="row-actions">{cell(row)}</span>,
});
