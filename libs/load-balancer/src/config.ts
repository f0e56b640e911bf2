import { WAIT_MS_MAX } from '@sluice/contracts'
import {
  ADMISSION_LIMITS,
  type PublicAccess,
  type Certificates,
  checkLogLevel,
  CLIENT_CERTIFICATE,
  type Credentials,
  EnvReader,
  readPublicAccess,
  readCertificates,
  readCredentials,
  readTimeSettings,
  type TimeSettings,
  readV8Tuning,
} from '@sluice/service'
import { type ManagerAddress, parseManagerAddress } from './managers/address.js'
import type { ForwarderLimits } from './forwarding/forwarder.js'
import type { ManagerLimits } from './managers/manager.js'

export interface LoadBalancerConfig {
  readonly host: string
  /**
   * The address at which clients reach the load balancer, if it differs from `host`, as in a container. Otherwise
   * empty.
   */
  readonly publishedHost: string
  /** With 0, the operating system chooses a free port. */
  readonly port: number
  /** Never empty, like `readManagers`. */
  readonly writeManagers: readonly ManagerAddress[]
  readonly readManagers: readonly ManagerAddress[]
  /** Added to each broker's port to find the managers on its machine. `undefined` turns discovery off. */
  readonly discoveryPortOffsets: { readonly write: number; readonly read: number } | undefined
  /** A batch of messages is one body. */
  readonly bodyBytesMax: number
  /** The total size of buffered bodies, above which requests are rejected with OVERLOADED. */
  readonly bodiesBytesMax: number
  /** Closes a client connection without traffic, such as a stalled upload. Longer than every request timeout. */
  readonly idleTimeoutMs: number
  /**
   * Treats `x-request-id` as an idempotency key. For clients that cannot send `idempotency-key`;
   * safe only if no proxy or web framework propagates its own request IDs.
   */
  readonly requestIdRepeats: boolean
  /**
   * Compresses responses for clients that accept gzip, which most HTTP libraries do by default. Compression slows large
   * responses down on a fast network, and speeds them up on a slow one.
   */
  readonly gzip: boolean
  readonly requests: ForwarderLimits
  readonly managers: ManagerLimits
  /** How long a shutdown waits for requests in flight. */
  readonly drainMs: number
  readonly time: TimeSettings
  readonly credentials: Credentials
  /** `undefined` for plain HTTP. */
  readonly certificates: Certificates | undefined
  readonly access: PublicAccess
}

const KIB = 1024
const MIB = 1024 * KIB
const MINUTE_MS = 60_000

/** Added to a manager's own timeouts, so that its response can still arrive. */
const MARGIN_MS = 5000
/** Leaves room for the other requests among the 65,536 that may be in flight to one read manager. */
const POLLS_MAX = 60_000

/**
 * Default timeouts and size limits are derived from the managers' settings, so that a manager times out first, and the
 * load balancer accepts every body that a manager would.
 * @throws ConfigError that lists every invalid setting
 */
export function readLoadBalancerConfig(env: NodeJS.ProcessEnv): LoadBalancerConfig {
  const reader = new EnvReader(env)
  const milliseconds = (name: string, fallback: number): number =>
    reader.integer(name, { min: 10, max: 10 * MINUTE_MS, fallback })
  const bytes = (name: string, min: number, fallback: number): number =>
    reader.integer(name, { min, max: 64 * 1024 * MIB, fallback })
  const produceTimeoutMs = milliseconds('SLUICE_PRODUCE_TIMEOUT_MS', 10_000)
  const consumeTimeoutMs = milliseconds('SLUICE_CONSUME_TIMEOUT_MS', 10_000)
  const requestTimeoutMs = milliseconds(
    'LOAD_BALANCER_CALL_TIMEOUT_MS',
    Math.max(produceTimeoutMs, consumeTimeoutMs) + MARGIN_MS,
  )
  const waitTimeoutMs = milliseconds(
    'LOAD_BALANCER_WAIT_TIMEOUT_MS',
    WAIT_MS_MAX + consumeTimeoutMs + MARGIN_MS,
  )
  const credentials = readCredentials(reader)
  const messageBytesMax = bytes('SLUICE_MESSAGE_BYTES_MAX', 1, MIB)
  const config: LoadBalancerConfig = {
    host: reader.string('LOAD_BALANCER_HOST', { fallback: '127.0.0.1' }),
    publishedHost: reader.string('LOAD_BALANCER_PUBLISHED_HOST', { fallback: '' }),
    port: reader.integer('LOAD_BALANCER_PORT', { min: 0, max: 65_535, fallback: 8080 }),
    writeManagers: reader.parse(
      'LOAD_BALANCER_WRITE_MANAGERS',
      parseManagers,
      parseManagers('http://127.0.0.1:7101'),
    ),
    readManagers: reader.parse(
      'LOAD_BALANCER_READ_MANAGERS',
      parseManagers,
      parseManagers('http://127.0.0.1:7201'),
    ),
    discoveryPortOffsets: readPortOffsets(reader, credentials),
    // One byte of a message can take up to six bytes in JSON (\u0000).
    bodyBytesMax: bytes('SLUICE_BODY_BYTES_MAX', KIB, Math.max(16 * MIB, messageBytesMax * 6 + 64 * KIB)),
    bodiesBytesMax: bytes('LOAD_BALANCER_BODIES_BYTES_MAX', MIB, 256 * MIB),
    idleTimeoutMs:
      Math.max(requestTimeoutMs, waitTimeoutMs) + ADMISSION_LIMITS.loadBalancer.waitMsMax + MARGIN_MS,
    requestIdRepeats:
      reader.choice('LOAD_BALANCER_REQUEST_ID_REPEATS', ['false', 'true'], 'false') === 'true',
    gzip: reader.choice('LOAD_BALANCER_GZIP', ['false', 'true'], 'false') === 'true',
    requests: {
      requestTimeoutMs,
      waitTimeoutMs,
      requestsMax: reader.integer('LOAD_BALANCER_CALLS_MAX', { min: 1, max: 1_000_000, fallback: 4096 }),
      pollsMax: reader.integer('LOAD_BALANCER_POLLS_MAX', { min: 1, max: POLLS_MAX, fallback: POLLS_MAX }),
      responseBytesMax: bytes('LOAD_BALANCER_RESPONSE_BYTES_MAX', KIB, 128 * MIB),
    },
    managers: {
      connectionsMax: reader.integer('LOAD_BALANCER_CONNECTIONS_MAX', {
        min: 1,
        max: 65_535,
        fallback: 1024,
      }),
      connectTimeoutMs: milliseconds('LOAD_BALANCER_CONNECT_TIMEOUT_MS', 1000),
      healthIntervalMs: milliseconds('LOAD_BALANCER_HEALTH_INTERVAL_MS', 500),
      healthTimeoutMs: milliseconds('LOAD_BALANCER_HEALTH_TIMEOUT_MS', 1000),
    },
    drainMs: reader.integer('LOAD_BALANCER_DRAIN_MS', { min: 0, max: MINUTE_MS, fallback: 5000 }),
    time: readTimeSettings(reader),
    credentials,
    certificates: readCertificates(reader, CLIENT_CERTIFICATE) ?? credentials.tls,
    access: readPublicAccess(reader),
  }
  checkLogLevel(reader)
  readV8Tuning(reader)
  reader.finish()
  return config
}

function readPortOffsets(
  reader: EnvReader,
  { secrets, tls }: Credentials,
): LoadBalancerConfig['discoveryPortOffsets'] {
  const name = 'LOAD_BALANCER_DISCOVERY_PORT_OFFSETS'
  const [write, read] = reader.parse(name, parsePortOffsets, [])
  if (write === undefined || read === undefined) return undefined
  if (!secrets.isSet && tls?.isMutual !== true)
    reader.reject(
      `${name} needs SLUICE_CLUSTER_SECRET or mutual TLS, to authenticate the discovered managers`,
    )
  return { write, read }
}

function parsePortOffsets(text: string): readonly number[] {
  const offsets = text.split(',').map(Number)
  const isValid = (offset: number): boolean =>
    Number.isInteger(offset) && offset !== 0 && Math.abs(offset) < 65_535
  if (offsets.length !== 2 || offsets[0] === offsets[1] || !offsets.every(isValid))
    throw new Error(`"${text}" is not two different, non-zero port offsets, such as 100,200`)
  return offsets
}

function parseManagers(text: string): readonly ManagerAddress[] {
  const parts = text.split(',').map((part) => part.trim())
  const managers = parts.filter((part) => part !== '').map(parseManagerAddress)
  if (managers.length === 0) throw new Error('must list at least one manager address')
  return managers
}
