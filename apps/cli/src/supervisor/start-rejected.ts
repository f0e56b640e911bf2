/** A precondition for starting a cluster or broker is not met. The message tells the user what to do. */
export class StartRejectedError extends Error {
  override readonly name = 'StartRefusedError'
}
