import address from './mark.svg';

/** The kvraft logo. It has no alt text because the name appears beside it. */
export const Mark = ({ size = 22 }: { readonly size?: number }) => (
  <img src={address} width={size} height={size} alt="" />
);
