/** A handler can use it to detect that the caller has disconnected. */
export interface RpcConnection {
  readonly isClosed: boolean
  /** The size of the responses that are waiting to be sent. */
  readonly unsentBytes: number
  /** Calls `listener` once when the connection closes, or immediately if it is already closed. */
  onClose(listener: () => void): void
}

/** The sender of one request. */
export interface RpcCaller {
  readonly connection: RpcConnection
  /**
   * Aborts when the caller has timed out, cancelled the request or disconnected. The signal is created on first use,
   * so a handler that ignores it pays nothing.
   */
  readonly signal: AbortSignal
}

export class WaitingCaller implements RpcCaller {
  readonly connection: RpcConnection
  #controller: AbortController | undefined
  #reason: Error | undefined

  constructor(connection: RpcConnection) {
    this.connection = connection
  }

  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController()
      if (this.#reason !== undefined) this.#controller.abort(this.#reason)
    }
    return this.#controller.signal
  }

  abandon(reason: Error): void {
    this.#reason ??= reason
    this.#controller?.abort(reason)
  }
}

export class ConnectionState implements RpcConnection {
  readonly #listeners: (() => void)[] = []
  isClosed = false
  /** Set with the first request. */
  responses: { readonly unsentBytes: number } | undefined

  get unsentBytes(): number {
    return this.responses?.unsentBytes ?? 0
  }

  onClose(listener: () => void): void {
    if (this.isClosed) listener()
    else this.#listeners.push(listener)
  }

  close(): void {
    this.isClosed = true
    for (const listener of this.#listeners) listener()
  }
}
