import { useEffect, useState } from 'preact/hooks';
import { Button, Dialog, Field, Notice } from '../../ui/index.ts';
import { callJson, textOfError } from '../api/request.ts';
import { cluster } from '../api/cluster.ts';
import { ServerText } from '../shell/command.tsx';

type Change = 'add' | 'move' | 'remove' | 'transfer';

/** The membership change that the user has chosen. */
export interface MemberChange {
  readonly change: Change;
  /** The server's ID. Absent when adding a server. */
  readonly server?: number;
}

interface MemberDialogProps extends MemberChange {
  readonly onClose: () => void;
}

const titles: Readonly<Record<Change, (server: number) => string>> = {
  add: () => 'Add a server',
  move: (server) => `Move server ${server} to another machine`,
  remove: (server) => `Remove server ${server}`,
  transfer: (server) => `Transfer leadership to server ${server}`,
};

const verbs: Readonly<Record<Change, string>> = {
  add: 'Add server',
  move: 'Move server',
  remove: 'Remove server',
  transfer: 'Transfer leadership',
};

const portNames = [
  ['clientPort', 'Client port', '8000'],
  ['logPort', 'Peer port', '9000'],
  ['httpPort', 'HTTP port', 'none'],
] as const;
type PortName = (typeof portNames)[number][0];

const SERVER_MAX = 63_999;
const PORT_MAX = 65_535;

const numbersOf = (ports: Readonly<Partial<Record<PortName, string>>>): Record<string, number> =>
  Object.fromEntries(
    Object.entries(ports)
      .filter(([, text]) => text !== '')
      .map(([name, text]) => [name, Number(text)]),
  );

/** Previews the effects of a membership change, and applies it after confirmation. */
export function MemberDialog({ change, server, onClose }: MemberDialogProps) {
  const { servers = [], expected = [] } = cluster.value ?? {};
  const nextId = Math.max(-1, ...[...servers, ...expected].map(({ id }) => id)) + 1;
  const [id, setId] = useState(String(server ?? nextId));
  const [host, setHost] = useState('');
  const [ports, setPorts] = useState<Readonly<Partial<Record<PortName, string>>>>({});
  const [effects, setEffects] = useState<readonly string[] | null>(null);
  const [isDone, setDone] = useState(false);
  const [isBusy, setBusy] = useState(false);
  const [fault, setFault] = useState<unknown>(null);
  const needsHost = change === 'add' || change === 'move';
  const submit = async (isTrial: boolean): Promise<void> => {
    setBusy(true);
    setFault(null);
    try {
      const json = { change, id: Number(id), ...(needsHost && { host, ...numbersOf(ports) }), isTrial };
      const answer = await callJson<{ readonly effects: readonly string[] }>('POST', 'v1/cluster/members', {
        json,
      });
      setEffects(answer.effects);
      setDone(!isTrial);
    } catch (error) {
      setFault(error);
    }
    setBusy(false);
  };
  useEffect(() => {
    if (!needsHost) void submit(true);
  }, []);
  const isKnown = effects !== null;
  return (
    <Dialog
      title={titles[change](Number(id))}
      onClose={onClose}
      onSubmit={() => (isDone ? onClose() : void submit(!isKnown))}
      actions={
        isDone ? (
          <Button kind="primary" type="submit">
            Close
          </Button>
        ) : (
          <>
            {needsHost && isKnown && (
              <Button
                onClick={() => {
                  setEffects(null);
                  setFault(null);
                }}
              >
                Back
              </Button>
            )}
            <Button onClick={onClose}>Cancel</Button>
            <Button
              kind={change === 'remove' && isKnown ? 'danger' : 'primary'}
              type="submit"
              isBusy={isBusy}
            >
              {isKnown ? verbs[change] : 'Preview'}
            </Button>
          </>
        )
      }
    >
      {needsHost && !isKnown && (
        <>
          {change === 'add' && (
            <Field
              label="Server ID"
              type="number"
              min={0}
              max={SERVER_MAX}
              required
              value={id}
              onInput={({ currentTarget }) => setId(currentTarget.value)}
            />
          )}
          <Field
            label="Host"
            placeholder="kv-3.example.internal"
            hint="The host name or IP address at which the other servers can reach the server."
            required
            autofocus
            value={host}
            onInput={({ currentTarget }) => setHost(currentTarget.value)}
          />
          <div class="ports">
            {portNames.map(([name, title, usual]) => (
              <Field
                key={name}
                label={title}
                type="number"
                min={1}
                max={PORT_MAX}
                placeholder={change === 'move' ? 'unchanged' : usual}
                value={ports[name] ?? ''}
                onInput={({ currentTarget }) => setPorts({ ...ports, [name]: currentTarget.value })}
              />
            ))}
          </div>
        </>
      )}
      {isDone && <Notice tone="good">Change applied.</Notice>}
      {effects !== null && (
        <ul class="effects">
          {effects.map((effect) => (
            <li key={effect}>
              <ServerText text={effect} />
            </li>
          ))}
        </ul>
      )}
      {needsHost && isKnown && !isDone && (
        <p class="quiet">The next step shows the command that starts the server on its host.</p>
      )}
      {fault !== null && <Notice tone="bad">{textOfError(fault)}</Notice>}
    </Dialog>
  );
}
