/** Formats a time for a file name, such as `20270105T165309Z`. Such names sort by time. */
export const compactTime = (time: Date): string => time.toISOString().replace(/[-:]|\.\d+/g, '');
