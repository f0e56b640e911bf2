/** The messages [from, to) that a request received. */
export interface LeasedMessages {
  /** 32 hex digits. */
  readonly requestId: string
  readonly from: number
  readonly to: number
}

/** What a worker, or the mover of dead letters, says about messages that it received. Times are on the leader's clock. */
export type Settlement =
  /** They are finished. */
  | { readonly kind: 'acknowledge' }
  /** The lease ends at this time. */
  | { readonly kind: 'extend'; readonly until: number }
  /** The attempt failed. They back off until this time. */
  | { readonly kind: 'nack'; readonly until: number; readonly error: string }
  /** No user code saw them, so the delivery does not count. */
  | { readonly kind: 'unlease' }
  /** The attempt failed, and there is no further one. */
  | { readonly kind: 'reject'; readonly error: string; readonly stack: string }
  /** They are in the dead-letter topic, and block their key or partition. */
  | { readonly kind: 'park' }

/** The backlog of one key in a `block` operation. */
export interface KeyBacklog {
  readonly key: number
  /** Ascending. */
  readonly offsets: readonly number[]
}

/** An operation of a consumer with per-message acknowledgement. `lease.ts` draws the transitions. */
export type LeaseOperation = { readonly consumerId: number } & (
  | (Settlement & { readonly messages: readonly LeasedMessages[] })
  /** A request receives messages that are available, or next at the cursor. */
  | (LeasedMessages & {
      readonly kind: 'lease'
      /** The attempt of the request. 0 when the leader leases for itself. */
      readonly holder: number
      /** The leader's time, like `until`, in milliseconds since the epoch. */
      readonly at: number
      readonly until: number
      /** The hash of the key of a single message at the cursor. */
      readonly key?: number
      /** The lease is for the move to the dead-letter topic, and is not an attempt. */
      readonly isDead?: true
    })
  /** The cursor passes messages without delivering them. They are blocked when they have a key, and otherwise ready. */
  | { readonly kind: 'set-aside'; readonly from: number; readonly to: number; readonly key?: number }
  /** The cursor passes messages of several keys, which are all blocked. */
  | {
      readonly kind: 'block'
      readonly from: number
      readonly to: number
      readonly keys: readonly KeyBacklog[]
    }
  /** A request receives no messages, only the number of those that retention deleted. */
  | { readonly kind: 'report-skipped'; readonly requestId: string; readonly holder: number }
  /** A message before the cursor is ready again, with all its attempts. */
  | { readonly kind: 'redrive'; readonly offset: number; readonly key?: number }
  /** The consumer was deregistered: its cursor and its leases are deleted. */
  | { readonly kind: 'forget' }
)
