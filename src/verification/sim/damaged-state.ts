import { KvraftError } from '../../common/errors.ts';
import type { Damage } from '../../replication/replica/integrity/damage.ts';
import { namespaces, type Store } from '../../replication/store/store.ts';

interface Machine {
  readonly open: { readonly store: Store; readonly replica: { readonly damage: Damage } } | null;
  run(callback: () => void): void;
}

const unreadable = (): KvraftError => new KvraftError('STORE_DAMAGED', 'a simulated checksum has failed');

/** Quarantines a running server at once, as a scrub would. The disk is intact, so a restart ends the quarantine. */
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

export const isQuarantined = ({ open }: Machine): boolean => open?.replica.damage.isQuarantined === true;
