import { colourOfServer } from '../../ui/index.ts';

export const ServerName = ({ id }: { readonly id: number }) => (
  <span class="server-name">
    <span class="dot" style={{ background: colourOfServer(id) }} />
    Server {id}
  </span>
);
