import { useState } from 'preact/hooks';
import { withoutRule } from '../../../api/access-edits.ts';
import type { Access, Grants, KeyRange, Permission, Role } from '../../../api/http/access.ts';
import { withPattern } from '../../../api/http/rules.ts';
import { trimName } from '../../../common/input/words.ts';
import { counted } from '../../ui/figures.ts';
import { Badge, Button, Field, Table, type Column } from '../../ui/index.ts';
import { access } from '../api/access.ts';
import { keyOfText, textOfKey } from '../keys/key-text.ts';
import { actionsColumn, manages, Open, titled } from './access-page.tsx';
import { ChangeDialog } from './change-dialog.tsx';
import { Checkbox, Prefix, PrefixInput, prefixOf, typedOf, type TypedPrefix } from './inputs.tsx';

const BUILT_IN = 'admin';

const permissions: readonly (readonly [Permission, title: string])[] = [
  ['read', 'Read'],
  ['write', 'Read and write'],
  ['manage', 'Manage'],
];

const rangeTitles: Readonly<Record<KeyRange['right'], string>> = {
  read: 'Read',
  write: 'Write only',
  both: 'Read and write',
};

const Range = ({ range: { right, start, end } }: { readonly range: KeyRange }) => (
  <span class="permission">
    {rangeTitles[right]}: from {start === '' ? 'the first key' : <Prefix prefix={start} />} to{' '}
    {end === null ? (
      'the last key'
    ) : (
      <>
        <Prefix prefix={end} /> (exclusive)
      </>
    )}
  </span>
);

/** A role's permissions, with one line for each kind. */
export function Permissions({ grants }: { readonly grants: Omit<Role, 'name'> }) {
  const granted = permissions.filter(([right]) => grants[right].length > 0);
  if (
    granted.length + grants.ranges.length === 0 &&
    grants.backup !== true &&
    (grants.deny ?? grants.allow ?? grants.rules ?? grants.renamed) === undefined
  )
    return <span class="permission quiet">no permissions</span>;
  return (
    <>
      {granted.map(([right, title]) => (
        <span key={right} class="permission">
          {title}:{' '}
          {grants[right].map((prefix) => (
            <>
              <Prefix prefix={prefix} />{' '}
            </>
          ))}
        </span>
      ))}
      {grants.ranges.map((range) => (
        <Range range={range} />
      ))}
      {grants.backup === true && <span class="permission">Take backups</span>}
      {grants.deny !== undefined && <span class="permission">Denied commands: {grants.deny.join(', ')}</span>}
      {grants.allow !== undefined && (
        <span class="permission">Allowed commands: {grants.allow.join(', ')}</span>
      )}
      {grants.rules !== undefined && (
        <span class="permission">
          Redis rules: <bdi class="mono">{rulesOf(grants).join(' ')}</bdi>
        </span>
      )}
      {grants.renamed !== undefined && (
        <span class="permission">Renamed commands: {grants.renamed.join(', ')}</span>
      )}
    </>
  );
}

export function Roles({ state: { roles, users } }: { readonly state: Access }) {
  const userCount = (role: Role): number => users.filter((user) => user.roles.includes(role.name)).length;
  const columns: Column<Role>[] = [
    {
      title: 'Role',
      cell: ({ name }) => (
        <>
          <bdi>{name}</bdi> {name === BUILT_IN && <Badge>Built in</Badge>}
        </>
      ),
    },
    { title: 'Permissions', cell: (role) => <Permissions grants={role} /> },
  ];
  if (manages())
    columns.push(
      titled({ title: 'Users', isNumber: true, cell: userCount }),
      actionsColumn((role) =>
        role.name === BUILT_IN ? null : (
          <>
            <Open kind="quiet" label={`Edit ${role.name}`} text="Edit" opens={<RoleDialog role={role} />} />
            <Open
              kind="quiet"
              icon="delete"
              label={`Delete ${role.name}`}
              text={null}
              opens={<DeleteDialog role={role.name} users={userCount(role)} />}
            />
          </>
        ),
      ),
    );
  return (
    <>
      {manages() && <Open kind="primary" icon="add" label="New role" opens={<RoleDialog role={null} />} />}
      <Table
        label="Roles"
        columns={columns}
        rows={roles}
        keyOf={({ name }) => name}
        empty="You have no roles."
      />
    </>
  );
}

interface Line {
  readonly right: Permission;
  readonly prefix: TypedPrefix;
}

const NEW_LINE: Line = { right: 'read', prefix: { text: '' } };

const linesOf = (grants: Grants): Line[] =>
  permissions.flatMap(([right]) => grants[right].map((prefix) => ({ right, prefix: typedOf(prefix) })));

type TextState = readonly [text: string, setText: (text: string) => void];

interface CommandsProps {
  readonly label: string;
  readonly hint: string;
  readonly state: TextState;
}

const CommandsField = ({ label, hint, state: [text, setText] }: CommandsProps) => (
  <Field
    label={label}
    hint={hint}
    autocapitalize="none"
    autocomplete="off"
    spellcheck={false}
    value={text}
    onInput={({ currentTarget }) => setText(currentTarget.value)}
  />
);

const commandsIn = ([text]: TextState): string[] =>
  text.split(',').flatMap((command) => command.trim() || []);

interface RulesProps {
  readonly rules: readonly string[];
  readonly onChange: (rules: readonly string[]) => void;
}

/** Each rule has its own field, because a pattern can contain any separator. */
const RulesField = ({ rules, onChange }: RulesProps) => (
  <fieldset class="grants">
    <legend class="field-label">Redis ACL rules</legend>
    {rules.map((rule, at) => (
      <div key={at} class="grant">
        <input
          class="input mono"
          aria-label="Rule"
          autocomplete="off"
          autocapitalize="none"
          spellcheck={false}
          required
          value={rule}
          onInput={({ currentTarget }) => onChange(rules.with(at, currentTarget.value))}
        />
        <Button
          kind="quiet"
          icon="close"
          aria-label="Remove rule"
          onClick={() => onChange(withoutRule(rules, at))}
        />
      </div>
    ))}
    <Button icon="add" onClick={() => onChange([...rules, ''])}>
      Add rule
    </Button>
    <p class="field-hint">
      Such as ~app:*, %R~config:*, &amp;news:*, +@read or -keys. They apply in every Redis database. Without a
      rule for commands, all are allowed, so -@all replaces the last one.
    </p>
  </fieldset>
);

const rulesOf = (grants: Grants | null): readonly string[] =>
  grants?.rules?.map((rule) => withPattern(rule, textOfKey)) ?? [];

const prefixesOf = (lines: readonly Line[], wanted: Permission): string[] => [
  ...new Set(
    lines
      .filter(({ right, prefix }) => right === wanted && prefix.text !== '')
      .map(({ prefix }) => prefixOf(prefix)),
  ),
];

/** Creates a role if `role` is null, and edits it otherwise. */
function RoleDialog({ role }: { readonly role: Role | null }) {
  const [typed, setTyped] = useState(role?.name ?? '');
  const name = trimName(typed);
  const [lines, setLines] = useState(role === null ? [NEW_LINE] : linesOf(role));
  const [ranges, setRanges] = useState(role?.ranges ?? []);
  const [backup, setBackup] = useState(role?.backup ?? false);
  const denied = useState(role?.deny?.join(', ') ?? '');
  const allowed = useState(role?.allow?.join(', ') ?? '');
  const [rules, setRules] = useState(rulesOf(role));
  const [deny, allow] = [commandsIn(denied), commandsIn(allowed)];
  const isTaken = role === null && access.value?.roles.some((other) => other.name === name) === true;
  const prefixes = (wanted: Permission): string[] => prefixesOf(lines, wanted);
  const changeBackup = (isChecked: boolean): void => {
    setBackup(isChecked);
    // A role for backups needs no prefix, and an empty field would keep the form from being submitted.
    if (isChecked) setLines(lines.filter((line) => line !== NEW_LINE));
  };
  const changeRules = (changed: readonly string[]): void => {
    setRules(changed);
    setLines(lines.filter((line) => line !== NEW_LINE));
  };
  const grants = { read: prefixes('read'), write: prefixes('write'), manage: prefixes('manage'), ranges };
  return (
    <ChangeDialog
      title={role === null ? 'New role' : `Edit role ${name}`}
      verb={role === null ? 'Create role' : 'Save'}
      change={
        isTaken
          ? null
          : {
              op: 'set-role',
              role: name,
              ...grants,
              ...(backup && { backup }),
              ...(deny.length > 0 && { deny }),
              ...(allow.length > 0 && { allow }),
              ...(rules.length > 0 && { rules: rules.map((rule) => withPattern(rule, keyOfText)) }),
            }
      }
      done={role === null ? 'Role created.' : 'Role saved.'}
    >
      {role === null && (
        <Field
          label="Name"
          required
          autofocus
          autocapitalize="none"
          fault={isTaken ? 'A role with this name already exists.' : undefined}
          value={typed}
          onInput={({ currentTarget }) => setTyped(currentTarget.value)}
        />
      )}
      <fieldset class="grants">
        <legend class="field-label">Permissions</legend>
        {lines.map((line, at) => (
          <div key={at} class="grant">
            <select
              class="input"
              aria-label="Permission"
              value={line.right}
              onChange={({ currentTarget }) =>
                setLines(lines.with(at, { ...line, right: currentTarget.value as Permission }))
              }
            >
              {permissions.map(([right, title]) => (
                <option key={right} value={right}>
                  {title}
                </option>
              ))}
            </select>
            <PrefixInput
              value={line.prefix}
              onChange={(prefix) => setLines(lines.with(at, { ...line, prefix }))}
            />
            <Button
              kind="quiet"
              icon="close"
              aria-label="Remove permission"
              onClick={() => setLines(lines.toSpliced(at, 1))}
            />
          </div>
        ))}
        {ranges.map((range, at) => (
          <div key={`range ${at}`} class="grant">
            <Range range={range} />
            <Button
              kind="quiet"
              icon="close"
              aria-label="Remove range"
              onClick={() => setRanges(ranges.toSpliced(at, 1))}
            />
          </div>
        ))}
        <Button icon="add" onClick={() => setLines([...lines, NEW_LINE])}>
          Add permission
        </Button>
        <p class="field-hint">
          Manage on all keys makes a user an administrator. On a prefix, it is the same as read and write.
        </p>
      </fieldset>
      <Checkbox isChecked={backup} onChange={changeBackup}>
        Take backups, which contain every key
      </Checkbox>
      <CommandsField
        label="Denied Redis commands"
        hint="Separated by commas, such as flushall, keys, config|get. No other role can allow them."
        state={denied}
      />
      <CommandsField
        label="Allowed administrative Redis commands"
        hint="Such as info, latency, config|set. The role's users run them as an administrator would."
        state={allowed}
      />
      <RulesField rules={rules} onChange={changeRules} />
    </ChangeDialog>
  );
}

const DeleteDialog = ({ role, users }: { readonly role: string; readonly users: number }) => (
  <ChangeDialog
    title={`Delete role ${role}?`}
    verb="Delete role"
    isDestructive
    change={{ op: 'remove-role', role }}
    done="Role deleted."
  >
    <p>
      {users === 0
        ? 'No user has this role.'
        : `${counted(users, 'user')} will lose its permissions immediately.`}{' '}
      This cannot be undone.
    </p>
  </ChangeDialog>
);
