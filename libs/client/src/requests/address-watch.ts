import { setImmediate as nextTurn, setTimeout as delay } from 'node:timers/promises'
import { type buildConnector, Client } from 'undici'
import { SluiceError } from '../sluice-error.js'
import { type ConnectOptions, connectorFor } from './connector.js'
import { type Probe, SilentConnectionError } from './probe.js'

/** How long a request waits for its response before the address gets a liveness check. */
const LIVENESS_CHECK_MS = 1500
/** How long a liveness check waits for the response to a ping before it opens a new connection. */
const PONG_MS = 250
/** How much longer an open connection may stay silent after a new one has responded. */
const GRACE_MS = 1250

interface WaitingRequest {
  readonly since: number
  readonly busyUntil: number
  readonly giveUp: (error: SluiceError) => void
}

/** A `silent` address accepts connections, but does not respond on them. Its process is either busy or frozen. */
type Liveness = 'live' | 'silent' | 'gone'

/**
 * Detects that a gateway has silently dropped the connections to an address, or that its host has disappeared. Requests
 * would otherwise wait for their full timeout.
 *
 * Node accepts one connection per turn of its event loop. In a burst, a liveness check therefore waits for seconds behind
 * the connections of the requests themselves, and retrying those would only lengthen the queue.
 *
 * While the address completes TCP handshakes, its requests therefore keep waiting in these cases:
 *
 * - The address has responded to another request during the check.
 * - It is the only address, and the request's timeout has not passed.
 * - Every address has already been silent for this request. It then waits up to 15 seconds at each.
 */
export class AddressWatch {
  readonly #base: string
  readonly #connect: ConnectOptions
  readonly #probe: () => readonly Probe[]
  /** The requests in flight, oldest first. */
  readonly #waiting = new Set<WaitingRequest>()
  #timer: NodeJS.Timeout | undefined
  #responseCount = 0

  /** @param probe pings the open connections to the address */
  constructor(base: string, connect: ConnectOptions, probe: () => readonly Probe[]) {
    this.#probe = probe
    this.#base = base
    this.#connect = connect
  }

  /** Notes a response to any request, which proves that the address is not frozen. */
  noteResponse(): void {
    this.#responseCount++
  }

  /**
   * Awaits a response.
   * @param busyUntil see `Attempt`
   * @throws SluiceError UNREACHABLE when the address fails its liveness check first
   */
  guard<T>(response: Promise<T>, busyUntil = 0): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      const request = { since: performance.now(), busyUntil, giveUp: reject }
      this.#waiting.add(request)
      this.#schedule()
      const settled = (): void => {
        this.#waiting.delete(request)
        if (this.#waiting.size === 0) this.#stop()
      }
      void response.then(resolve, reject).finally(settled)
    })
  }

  #schedule(delayMs = LIVENESS_CHECK_MS): void {
    this.#timer ??= setTimeout(() => void this.#check(), delayMs).unref()
  }

  #stop(): void {
    clearTimeout(this.#timer)
    this.#timer = undefined
  }

  async #check(): Promise<void> {
    const timer = this.#timer
    // If the event loop was blocked, responses and closed connections are processed first.
    await nextTurn()
    const now = performance.now()
    const late = Array.from(this.#waiting).filter(({ since }) => now - since >= PONG_MS)
    if (late.length > 0) await this.#closeSilent(late)
    // Newer requests may have started their own timer in the meantime.
    if (this.#timer !== timer) return
    this.#stop()
    if (this.#waiting.size > 0) this.#schedule(Math.max(now + LIVENESS_CHECK_MS - performance.now(), 0))
  }

  /** Closes the connections that ignore a ping. If the address does not respond at all, the late requests fail too. */
  async #closeSilent(late: readonly WaitingRequest[]): Promise<void> {
    const probes = this.#probe()
    if (probes.length > 0 && (await allRespond(probes, PONG_MS))) return
    const [startedAt, responseCount] = [performance.now(), this.#responseCount]
    const liveness = await this.#checkLiveness()
    const elapsedMs = performance.now() - startedAt
    const suspects = probes.map(({ wasHeard, suspect }) => ({ wasHeard, close: suspect() }))
    await allRespond(probes, liveness === 'live' ? GRACE_MS : GRACE_MS - elapsedMs)
    if (liveness === 'silent' && this.#responseCount > responseCount) return
    const now = performance.now()
    const lost = liveness === 'silent' ? late.filter(({ busyUntil }) => busyUntil <= now) : late
    if (liveness !== 'live' && !probes.some(({ wasHeard }) => wasHeard()))
      for (const request of lost) {
        this.#waiting.delete(request)
        request.giveUp(
          new SluiceError('UNREACHABLE', `${this.#base} has stopped responding`, {
            retriable: true,
            outcome: 'unknown',
          }),
        )
      }
    // The connections of the requests that keep waiting must stay open.
    if (liveness === 'silent' && Array.from(this.#waiting).some(({ busyUntil }) => busyUntil > now)) return
    for (const { wasHeard, close } of suspects) if (!wasHeard()) close(new SilentConnectionError())
  }

  /** Uses new connections, because the open ones may lead to a host that is gone. A busy load balancer may miss one check. */
  async #checkLiveness(): Promise<Liveness> {
    if (await this.#responds()) return 'live'
    const isListening = this.#isListening()
    if (await this.#responds()) return 'live'
    return (await isListening) ? 'silent' : 'gone'
  }

  async #responds(): Promise<boolean> {
    const { origin, pathname } = new URL(this.#base)
    const client = new Client(origin, {
      connect: this.#connector(),
      headersTimeout: LIVENESS_CHECK_MS,
      bodyTimeout: LIVENESS_CHECK_MS,
    })
    try {
      const { body } = await client.request({ method: 'GET', path: `${pathname}health/live` })
      await body.dump()
      return true
    } catch {
      return false
    } finally {
      await client.destroy()
    }
  }

  /** Opens a connection without TLS, because the kernel completes a TCP handshake however busy the process is. */
  #isListening(): Promise<boolean> {
    const { hostname, host, protocol, port } = new URL(this.#base)
    const target = {
      hostname: hostname.replace(/^\[(.+)\]$/, '$1'),
      host,
      protocol: 'http:',
      port: port || (protocol === 'https:' ? '443' : '80'),
    }
    return new Promise((resolve) => {
      this.#connector()(target, (error, socket) => {
        if (error === null) socket.destroy()
        resolve(error === null)
      })
    })
  }

  #connector(): buildConnector.connector {
    return connectorFor({ ...this.#connect, timeout: LIVENESS_CHECK_MS })
  }
}

/** Waits in steps, so that a blocked event loop uses up only one step of the timeout. */
async function allRespond(probes: readonly Probe[], timeoutMs: number): Promise<boolean> {
  for (let waitedMs = 0; !probes.every(({ wasHeard }) => wasHeard()); waitedMs += PONG_MS) {
    if (waitedMs >= timeoutMs) return false
    await delay(PONG_MS, undefined, { ref: false })
    await nextTurn()
  }
  return true
}
