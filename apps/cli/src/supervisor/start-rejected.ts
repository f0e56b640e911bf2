/** A precondition for starting is not met. The message tells the user what to do. */
export class StartRejectedError extends Error {
  override readonly name = 'StartRefusedError'
}
