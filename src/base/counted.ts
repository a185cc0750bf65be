/** Formats a count with a singular or plural noun: `1 key`, `2 keys`. */
export const counted = (count: number, noun: string, digits = String(count)): string =>
  `${digits} ${noun}${count === 1 ? '' : 's'}`;
