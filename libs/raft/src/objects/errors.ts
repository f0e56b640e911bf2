/** A replicated method threw an error, identically on every node. The message is that of the original error. */
export class ReplicatedMethodError extends Error {
  override readonly name = 'ReplicatedMethodError'
  /** The `name` of the original error. */
  readonly thrownName: string
  /** The call was applied up to the point where it threw, and must not be retried. */
  readonly retriable = false

  constructor(thrown: { readonly name: string; readonly message: string }) {
    super(thrown.message)
    this.thrownName = thrown.name
  }
}

/**
 * The group has discarded the session, so it is unknown whether the call was applied. A retry in another session may
 * apply it twice.
 */
export class SessionExpiredError extends Error {
  override readonly name = 'SessionExpiredError'
  readonly outcome = 'unknown'
  readonly retriable = false
}

/** A code version is unavailable. If the group has enabled a version that this node lacks, the node must stop. */
export class CodeVersionError extends Error {
  override readonly name = 'CodeVersionError'
}

/** A value cannot be serialised without changing it. Nothing was submitted. */
export class UnsupportedValueError extends Error {
  override readonly name = 'UnsupportedValueError'
}

/** The bytes are not a valid command, value or snapshot in this format version. */
export class ReplicatedDecodeError extends Error {
  override readonly name = 'ReplicatedDecodeError'
}

/** An object cannot be replicated as it is defined. The message says what to change. */
export class ReplicatedDefinitionError extends Error {
  override readonly name = 'ReplicatedDefinitionError'
}
