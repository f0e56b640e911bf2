import { systemClock } from '@sluice/foundation'
import type { BrokerFetch } from '../broker-fetch.js'

/** A broker's address, such as `127.0.0.1:7001`. */
export type Address = string

export interface Caller {
  readonly fetchBroker: BrokerFetch
  /** Aborts when the command is interrupted. */
  readonly signal: AbortSignal
}

const STATUS_TIMEOUT_MS = 5_000
/** Per range. It is long, because the leader waits for lagging and unresponsive replicas. */
const VERIFY_TIMEOUT_MS = 60_000

/** A broker's response with an error. */
export class Rejection extends Error {
  override readonly name = 'Rejection'
  readonly errorCode: unknown

  constructor(message: string, errorCode: unknown) {
    super(message)
    this.errorCode = errorCode
  }
}

/** Sends a POST request if there is a body. @throws Rejection, or another error if the broker does not respond */
export async function request(
  { fetchBroker, signal }: Caller,
  address: Address,
  path: string,
  body?: object,
): Promise<Record<string, unknown>> {
  signal.throwIfAborted()
  const timeoutMs = body === undefined ? STATUS_TIMEOUT_MS : VERIFY_TIMEOUT_MS
  const response = await fetchBroker(address, path, {
    signal: AbortSignal.any([signal, systemClock.timeoutSignal(timeoutMs)]),
    ...(body && {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    }),
  })
  const reply = (await response.json()) as Record<string, unknown>
  if (response.ok) return reply
  const { message, code } = reply
  throw new Rejection(typeof message === 'string' ? message : `HTTP ${response.status}`, code)
}
