import { asBuffer } from '@sluice/foundation'

export interface ManagerHealth {
  readonly isReady: boolean
  readonly hasAccessControl: boolean
  /** Present if the load balancer asked for it. */
  readonly cluster?: ClusterView | undefined
  /** How many brokers the manager is connected to. Present if the load balancer asked for it. */
  readonly reachableCount?: number | undefined
  /** The cluster time. Only read managers report it, together with `reachableCount`. */
  readonly time?: number | undefined
  /** The manager's `AttemptClock`. Present if the load balancer sent its own. */
  readonly attempt?: number | undefined
}

/** The cluster according to a manager's copy of the metadata. */
export interface ClusterView {
  readonly id: string
  readonly brokers: readonly { readonly host: string; readonly port: number }[]
}

const FIELDS = ['id', 'brokers', 'host', 'port', 'reachableCount', 'time', 'attempt']

/** Encodes one byte for each flag, followed by the other fields as JSON. */
export function encodeHealth({
  isReady,
  hasAccessControl,
  cluster,
  reachableCount,
  time,
  attempt,
}: ManagerHealth): Uint8Array {
  const flags = Uint8Array.of(Number(isReady), Number(hasAccessControl))
  if (cluster === undefined && reachableCount === undefined) return flags
  return Buffer.concat([
    flags,
    Buffer.from(JSON.stringify({ ...cluster, reachableCount, time, attempt }, FIELDS)),
  ])
}

/** @throws Error if the cluster is malformed */
export function decodeHealth(payload: Uint8Array): ManagerHealth {
  const flags = { isReady: payload[0] === 1, hasAccessControl: payload[1] === 1 }
  if (payload.length <= 2) return flags
  const { id, brokers, reachableCount, time, attempt } = JSON.parse(
    asBuffer(payload).toString('utf8', 2),
  ) as Record<string, unknown>
  const health = {
    ...flags,
    ...(typeof reachableCount === 'number' && { reachableCount }),
    ...(typeof time === 'number' && { time }),
    ...(typeof attempt === 'number' && { attempt }),
  }
  if (id === undefined && reachableCount !== undefined) return health
  if (typeof id !== 'string' || !Array.isArray(brokers) || !brokers.every(isAddress))
    throw new Error('the response to a health check has no valid list of brokers')
  return { ...health, cluster: { id, brokers } }
}

function isAddress(value: unknown): value is ClusterView['brokers'][number] {
  const { host, port } = (value ?? {}) as Record<string, unknown>
  return typeof host === 'string' && typeof port === 'number'
}
