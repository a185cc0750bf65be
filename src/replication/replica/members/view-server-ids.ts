/** The first transport id of monitors. Monitors and servers share one id space, in which servers have the lower ids. */
export const VIEW_SERVER_IDS_FROM = 64_000;
