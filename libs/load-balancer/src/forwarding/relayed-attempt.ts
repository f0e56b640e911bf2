import { type RelayedResponse, type RelayedRequest } from '@sluice/contracts'
import { asBuffer, messageOf } from '@sluice/foundation'
import type { RelayLink } from '@sluice/relay'
import { isRejection } from '../managers/response.js'
import type { AttemptListener, Attempt } from '../managers/attempt.js'
import type { Undelivered } from './undelivered.js'

const JSON_HEADER: readonly string[] = ['content-type', 'application/json; charset=utf-8']
const PROBLEM_HEADER: readonly string[] = ['content-type', 'application/problem+json']

/** One attempt to send a request to one manager over a multiplexed relay connection. */
export class RelayedAttempt implements Attempt {
  readonly sent = true
  readonly #address: string
  readonly #listener: AttemptListener
  readonly #link: RelayLink
  readonly #undelivered: Undelivered
  readonly #attempt: number
  readonly #responseBytesMax: number
  #ended = false

  constructor(parts: {
    readonly address: string
    readonly listener: AttemptListener
    readonly link: RelayLink
    readonly undelivered: Undelivered
    readonly request: RelayedRequest
    readonly timeoutMs: number
    readonly responseBytesMax: number
  }) {
    this.#address = parts.address
    this.#listener = parts.listener
    this.#link = parts.link
    this.#undelivered = parts.undelivered
    this.#attempt = parts.request.attempt
    this.#responseBytesMax = parts.responseBytesMax
    parts.link.call(parts.request, parts.timeoutMs).then(
      (response) => this.#responded(response),
      (error: unknown) => this.#failed(error),
    )
  }

  abandon(): void {
    if (this.#ended) return
    this.#ended = true
    this.#link.callerLeft(this.#attempt)
  }

  lose(reason: string): void {
    this.abandon()
    this.#listener.failed({ kind: 'lost', address: this.#address, reason })
  }

  #responded({
    status,
    isProblem,
    isLeased,
    isPending,
    headers: more,
    receipt,
    body,
  }: RelayedResponse): void {
    if (this.#ended) {
      // The manager responded before it learned that the attempt was cancelled, so any messages must be requeued.
      this.#undelivered.add(receipt)
      return
    }
    this.#ended = true
    if (body.length > this.#responseBytesMax) {
      this.#undelivered.add(receipt)
      const reason = `sent a response that exceeds the limit of ${this.#responseBytesMax} bytes`
      this.#listener.failed({ kind: 'too-large', address: this.#address, reason })
      return
    }
    const bytes = asBuffer(body)
    if (isRejection(status, bytes)) {
      const reason = `is stopping (HTTP error ${status})`
      this.#listener.failed({ kind: 'refused', address: this.#address, reason })
      return
    }
    const type = isProblem ? PROBLEM_HEADER : JSON_HEADER
    const headers = more.length === 0 ? type : type.concat(more)
    this.#listener.responded({ status, headers, body: bytes, receipt, isLeased, isPending })
  }

  #failed(error: unknown): void {
    if (this.#ended) return
    this.#ended = true
    const isUnsent = (error as { readonly outcome?: unknown }).outcome === 'no'
    this.#listener.failed({
      kind: isUnsent ? 'refused' : 'lost',
      address: this.#address,
      reason: isUnsent
        ? `cannot be reached (connection error: ${messageOf(error)})`
        : `dropped the connection before responding (connection error: ${messageOf(error)})`,
    })
  }
}
