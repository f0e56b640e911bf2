import { reachable } from './readiness.js'

/** Where a server that listens on `host` is called from this machine; an IPv6 address stands in brackets. */
export function httpAddress(host: string, port: number): string {
  const name = reachable(host)
  return `http://${name.includes(':') ? `[${name}]` : name}:${port}`
}
