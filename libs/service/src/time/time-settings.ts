import { type EnvReader, type HostPort, splitList } from '../env-reader.js'

export interface TimeSettings {
  /** The NTP servers. Without any, the machine's clock is used uncorrected. */
  readonly servers: readonly HostPort[]
  readonly intervalMs: number
  /** A larger skew is reported in the log and the audit trail. */
  readonly skewMsMax: number
}

const NTP_PORT = 123
const SERVERS_MAX = 8

export function readTimeSettings(reader: EnvReader): TimeSettings {
  return {
    servers: reader.parse('SLUICE_NTP_SERVERS', parseServers, []),
    intervalMs: reader.integer('SLUICE_NTP_INTERVAL_MS', { min: 16_000, max: 86_400_000, fallback: 300_000 }),
    skewMsMax: reader.integer('SLUICE_CLOCK_SKEW_MS_MAX', { min: 1, max: 86_400_000, fallback: 500 }),
  }
}

/** Parses a list such as `time.example.org,192.0.2.1:1123,[2001:db8::1]:123`. */
function parseServers(text: string): readonly HostPort[] {
  const servers = splitList(text).map((part) => {
    const match = /^(?:\[([^\]]+)\]|([^:\s[\]]+))(?::([0-9]{1,5}))?$/.exec(part)
    const port = Number(match?.[3] ?? NTP_PORT)
    if (match === null || port < 1 || port > 65_535)
      throw new Error(`"${part}" is neither host nor host:port`)
    return { host: (match[1] ?? match[2])!, port }
  })
  if (servers.length > SERVERS_MAX)
    throw new Error(`${servers.length} servers are listed; the maximum is ${SERVERS_MAX}`)
  return servers
}
