/** A start that cannot succeed as things are; the message says what to do. */
export class StartRefusedError extends Error {
  override readonly name = 'StartRefusedError'
}
