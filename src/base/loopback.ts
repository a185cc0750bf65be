/** A socket for both families reports IPv4 addresses in the notation of IPv6. */
export const withoutMapping = (address: string): string => address.replace(/^::ffff:(?=\d+\.)/, '');

/** Whether the host is a loopback name or address, reachable only from the same machine. */
export const isLoopback = (host: string): boolean => /^(?:(?:.*\.)?localhost|127\.[\d.]+|::1)$/i.test(host);

/** Whether the remote address of a socket is on this machine. That of a connection which was reset at once is unknown, and so is not. */
export const isLocalAddress = (address = ''): boolean => isLoopback(withoutMapping(address));
