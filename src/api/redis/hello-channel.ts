/** Every Sentinel subscribes to this channel on its master, and announces itself there. */
export const HELLO_CHANNEL = '__sentinel__:hello';
