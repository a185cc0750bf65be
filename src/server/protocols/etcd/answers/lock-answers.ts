import { textOf } from '../../../../base/byte-strings.ts';
import type { Answers } from '../calls.ts';
import type { EtcdBackend } from '../etcd-backend.ts';
import { DeleteRangeRequest } from '../wire/messages/kv.ts';
import { filled, within } from './calling.ts';
import type { Candidacy } from './candidacy.ts';

export function lockAnswers(
  backend: EtcdBackend,
  kv: Required<Answers<'etcdserverpb.KV'>>,
  candidacy: Candidacy,
): Answers<'v3lockpb.Lock'> {
  const { header } = backend;
  return {
    Lock({ name, lease }, call) {
      candidacy.enter({ name: textOf(name), lease, value: null }, call, ({ key }) =>
        call.answer({ header: header(), key: Buffer.from(key, 'latin1') }),
      );
    },

    Unlock({ key }, call) {
      const removal = filled(DeleteRangeRequest, { key });
      kv.DeleteRange(
        removal,
        within(backend, call, (response) => call.answer({ header: response.header })),
      );
    },
  };
}
