import { KvraftError } from '../../common/errors.ts';
import type { Damage } from '../../replication/replica/integrity/damage.ts';
import type { Verdicts } from '../../replication/replica/integrity/verdicts.ts';
import { namespaces, type Store } from '../../storage/store/store.ts';

interface Machine {
  readonly open: {
    readonly store: Store;
    readonly verdicts: Verdicts;
    readonly replica: { readonly damage: Damage };
  } | null;
  run(callback: () => void): void;
}

const unreadable = (): KvraftError => new KvraftError('STORE_DAMAGED', 'a simulated checksum has failed');

/** Quarantines a running server at once, as a scrub would. */
export function quarantine(machine: Machine): void {
  const { open } = machine;
  if (open === null) return;
  open.replica.damage.mayQuarantine = () => true;
  machine.run(() => open.store.fail(unreadable()));
}

/** Makes a running server find damage halfway through its next write of a key. */
export function damageNextWrite({ open }: Machine): void {
  if (open === null) return;
  const { store, replica } = open;
  replica.damage.mayQuarantine = () => true;
  const put = store.put.bind(store);
  const { beforeFreeze } = store;
  let isSaving = false;
  store.beforeFreeze = (bytesMax) => {
    isSaving = true;
    const isSaved = beforeFreeze(bytesMax);
    isSaving = false;
    return isSaved;
  };
  store.put = (key, value) => {
    put(key, value);
    if (!isSaving && key.startsWith(namespaces.record)) throw unreadable();
  };
}

/** Lets the next restart end a quarantine. That is safe because the simulated damage leaves the disk intact. */
export function removeVerdict(machine: Machine): void {
  machine.run(() => machine.open?.verdicts.remove('damaged'));
}

export const isQuarantined = ({ open }: Machine): boolean => open?.replica.damage.isQuarantined === true;
