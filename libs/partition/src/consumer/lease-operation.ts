/** The messages [from, to) that a request received. */
export interface LeasedMessages {
  /** 32 hex digits. */
  readonly requestId: string
  readonly from: number
  readonly to: number
}

/** The outcome that a worker or the dead-letter mover reports for leased messages. Times are on the leader's clock. */
export type Settlement =
  /** The messages are finished. */
  | { readonly kind: 'acknowledge' }
  /** The lease now expires at `until`. */
  | { readonly kind: 'extend'; readonly until: number }
  /** The attempt failed, and the messages back off until `until`. */
  | { readonly kind: 'nack'; readonly until: number; readonly error: string }
  /** The messages never reached a handler, so the delivery does not count as an attempt. */
  | { readonly kind: 'unlease' }
  /** The attempt failed, and the messages must not be retried. */
  | { readonly kind: 'reject'; readonly error: string; readonly stack: string }
  /** The messages are in the dead-letter topic, and continue to block their key or partition. */
  | { readonly kind: 'park' }

/** The backlog of one key in a `block` operation. */
export interface KeyBacklog {
  readonly key: number
  /** The blocked offsets, in ascending order. */
  readonly offsets: readonly number[]
}

/** An operation of a consumer with per-message acknowledgement. `lease.ts` shows the state transitions. */
export type LeaseOperation = { readonly consumerId: number } & (
  | (Settlement & { readonly messages: readonly LeasedMessages[] })
  /** Leases messages to a request. They are either available for redelivery or next at the cursor. */
  | (LeasedMessages & {
      readonly kind: 'lease'
      /** The request's attempt number, or 0 when the leader leases offsets in order to skip them. */
      readonly attempt: number
      /** The leader's current time. Like `until`, it is in milliseconds since the epoch. */
      readonly at: number
      readonly until: number
      /** The key hash, when a single message at the cursor is leased to a consumer with key order. */
      readonly key?: number
      /** Set if the lease is for moving the messages to the dead-letter topic, which does not count as an attempt. */
      readonly isDead?: true
    })
  /**
   * Moves the cursor past messages without delivering them. They become blocked if `key` is set, and otherwise ready.
   */
  | { readonly kind: 'set-aside'; readonly from: number; readonly to: number; readonly key?: number }
  /** Moves the cursor past messages of several keys, and marks all of them as blocked. */
  | {
      readonly kind: 'block'
      readonly from: number
      readonly to: number
      readonly keys: readonly KeyBacklog[]
    }
  /** Reports to a request how many messages retention has deleted, without delivering any. */
  | { readonly kind: 'report-skipped'; readonly requestId: string; readonly attempt: number }
  /** Makes a message before the cursor ready again, with its attempt count reset. */
  | { readonly kind: 'redrive'; readonly offset: number; readonly key?: number }
  /** Deletes the cursor and leases of a deregistered consumer. */
  | { readonly kind: 'forget' }
)
