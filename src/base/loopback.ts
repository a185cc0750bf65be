/** Whether the host is a loopback name or address, reachable only from the same machine. */
export const isLoopback = (host: string): boolean => /^(?:(?:.*\.)?localhost|127\.[\d.]+|::1)$/i.test(host);
