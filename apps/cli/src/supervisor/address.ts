/** Returns the URL at which this machine reaches a server that listens on `host`. */
export function httpAddress(host: string, port: number, scheme: 'http' | 'https' = 'http'): string {
  return `${scheme}://${hostAndPort(reachable(host), port)}`
}

/** Formats an address as `host:port`, with an IPv6 address in brackets. */
export function hostAndPort(host: string, port: number): string {
  return `${host.includes(':') ? `[${host}]` : host}:${port}`
}

/** Maps a wildcard listen address to the matching loopback address. */
export function reachable(host: string): string {
  if (host === '0.0.0.0' || host === '') return '127.0.0.1'
  return host === '::' ? '::1' : host
}
