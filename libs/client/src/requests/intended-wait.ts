/** The largest `wait_ms` that the cluster accepts. */
const WAIT_MS_MAX = 30_000

export interface IntendedWait {
  /** The duration of a long poll, in milliseconds. It is 0 for any other request. */
  readonly waitMs: number
  /** True for a long poll, an ack that may be deferred, and a redrive with a rate. */
  readonly waits: boolean
}

/** Returns how an API request asks the cluster to delay its response. The cluster validates the fields. */
export function intendedWaitOf(path: string, body: object | undefined): IntendedWait {
  const [route = ''] = path.split('?', 1)
  const query = new URLSearchParams(path.slice(route.length))
  const field = (name: string): unknown =>
    (body as Readonly<Record<string, unknown>> | undefined)?.[name] ?? query.get(name)
  const askedMs = Number(field('wait_ms'))
  if (askedMs > 0) return { waitMs: Math.min(Math.ceil(askedMs), WAIT_MS_MAX), waits: true }
  const isDeferred = String(field('may_wait')) === 'true'
  return { waitMs: 0, waits: isDeferred || (route.endsWith('/redrive') && field('rate') !== null) }
}
