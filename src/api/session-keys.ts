/** The default prefix of express-session's stores. The rest of such a key lets its reader take over the session. */
const SESSION_KEY = /^((?:redis\/\d+\/)?sess:[^]{6})[^]+/;

export const withoutSessionId = (key: string): string => key.replace(SESSION_KEY, '$1...');
