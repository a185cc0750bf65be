import address from './mark.svg';

/** The sign of kvraft; its name stands beside it. */
export const Mark = ({ size = 22 }: { readonly size?: number }) => (
  <img src={address} width={size} height={size} alt="" />
);
