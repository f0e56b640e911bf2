import { reachable } from './readiness.js'

/** Returns the URL at which this machine reaches a server that listens on `host`. */
export function httpAddress(host: string, port: number): string {
  const name = reachable(host)
  return `http://${name.includes(':') ? `[${name}]` : name}:${port}`
}
