/** A ping that has been sent over an open connection. */
export interface Probe {
  /** Returns whether anything has arrived on the connection since the ping. */
  readonly wasHeard: () => boolean
  /** Notes which connections are lost if the ping gets no response, and returns a function that closes them. */
  readonly suspect: () => (cause: Error) => void
}

/** An open connection went silent, as happens when a gateway drops it. The address itself may be healthy. */
export class SilentConnectionError extends Error {
  override readonly name = 'SilentConnectionError'

  constructor() {
    super('the connection has stopped responding')
  }
}
