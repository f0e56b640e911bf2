import type { IncomingHttpHeaders } from 'node:http'
import { ManagerHeader } from '@sluice/contracts'
import type { Dispatcher } from 'undici'
import { type Reply, defectOf, isRejection, passedOnHeaders } from './response.js'
import { classify, type UpstreamFailure } from './upstream-failure.js'

/** Called exactly once, unless the attempt is cancelled first. */
export interface AttemptListener {
  responded(response: Reply): void
  failed(failure: UpstreamFailure): void
}

/** One attempt to send a request to a manager, over HTTP or a relay connection. */
export interface Attempt {
  /** True once the request may have reached the manager. */
  readonly sent: boolean
  /** Cancels the attempt without notifying the listener. */
  abandon(reason: Error): void
  /**
   * Fails the attempt and notifies the listener. Used when the manager is unresponsive but its connection is still
   * open.
   */
  lose(reason: string): void
}

/** Buffers the complete response without parsing it, so that the client never receives a partial one. */
export class HttpAttempt implements Attempt, Dispatcher.DispatchHandler {
  readonly #address: string
  readonly #responseBytesMax: number
  readonly #listener: AttemptListener
  #controller: Dispatcher.DispatchController | undefined
  #sent = false
  #ended = false
  #status = 0
  #headers: IncomingHttpHeaders | undefined
  #first: Buffer | undefined
  #rest: Buffer[] | undefined
  #sizeBytes = 0

  constructor(address: string, responseBytesMax: number, listener: AttemptListener) {
    this.#address = address
    this.#responseBytesMax = responseBytesMax
    this.#listener = listener
  }

  get sent(): boolean {
    return this.#sent
  }

  abandon(reason: Error): void {
    if (this.#ended) return
    this.#ended = true
    this.#controller?.abort(reason)
  }

  lose(reason: string): void {
    const kind = this.#sent ? 'lost' : 'refused'
    this.#fail({ kind, address: this.#address, reason })
    this.#controller?.abort(new Error(reason))
  }

  onRequestStart(controller: Dispatcher.DispatchController): void {
    this.#controller = controller
    if (this.#ended) controller.abort(new Error('the request was abandoned before it was sent'))
    else this.#sent = true
  }

  onResponseStart(
    _controller: Dispatcher.DispatchController,
    status: number,
    headers: IncomingHttpHeaders,
  ): void {
    if (status < 200) return
    this.#status = status
    this.#headers = headers
  }

  onResponseData(_controller: Dispatcher.DispatchController, chunk: Buffer): void {
    this.#sizeBytes += chunk.length
    if (this.#sizeBytes > this.#responseBytesMax) {
      this.#fail({
        kind: 'too-large',
        address: this.#address,
        reason: `sent a response that exceeds the limit of ${this.#responseBytesMax} bytes`,
      })
      this.#controller?.abort(new Error('the response is too large'))
      return
    }
    if (this.#first === undefined) this.#first = chunk
    else (this.#rest ??= []).push(chunk)
  }

  onResponseEnd(): void {
    if (this.#ended) return
    const first = this.#first ?? Buffer.alloc(0)
    const body = this.#rest === undefined ? first : Buffer.concat([first, ...this.#rest])
    const headers = this.#headers ?? {}
    const defect = defectOf(headers['content-type'], body)
    if (defect !== undefined) {
      const kind = body.length === 0 ? 'empty' : 'broken'
      const reason = this.#status >= 400 ? `${defect}, with HTTP error ${this.#status}` : defect
      this.#fail({ kind, address: this.#address, reason })
      return
    }
    if (isRejection(this.#status, body)) {
      this.#fail({
        kind: 'refused',
        address: this.#address,
        reason: `is stopping (HTTP error ${this.#status})`,
      })
      return
    }
    this.#ended = true
    const reply = { status: this.#status, headers: passedOnHeaders(headers), body }
    const receipt = headers[ManagerHeader.RECEIPT]
    this.#listener.responded(
      typeof receipt === 'string'
        ? { ...reply, receipt: Buffer.from(receipt, 'base64'), isPending: true }
        : reply,
    )
  }

  onResponseError(_controller: Dispatcher.DispatchController, error: Error): void {
    this.#fail(classify(error, this.#address, { sent: this.#sent, responded: this.#headers !== undefined }))
  }

  #fail(failure: UpstreamFailure): void {
    if (this.#ended) return
    this.#ended = true
    this.#listener.failed(failure)
  }
}
