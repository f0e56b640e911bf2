export interface RetryRule {
  /** The load balancer retries on another manager even if the first one may have received the request. */
  readonly failsOver: boolean
  /** The client can choose the request's identity with the `Idempotency-Key` header. */
  readonly takesIdempotencyKey: boolean
  /**
   * Whether the load balancer adds "the request may or may not have taken effect" to the message of an error whose
   * outcome is unknown.
   */
  readonly warnsOfUnknownOutcome: boolean
  readonly description: string
}

/** What happens when a manager fails while it serves a request, and whether a client can safely retry. */
export const RETRY_RULES = {
  idempotent: {
    failsOver: true,
    takesIdempotencyKey: false,
    warnsOfUnknownOutcome: false,
    description:
      'Sending the request twice has the same effect as sending it once. Clients can retry it, and the load balancer retries it on another manager.',
  },
  registration: {
    failsOver: true,
    takesIdempotencyKey: false,
    warnsOfUnknownOutcome: true,
    description:
      'Clients can retry the request, and the load balancer retries it on another manager. A retry can leave an unused producer or consumer id.',
  },
  'deduplicated-publish': {
    failsOver: true,
    takesIdempotencyKey: true,
    warnsOfUnknownOutcome: true,
    description:
      'A retry with the same `Idempotency-Key` stores the messages once. A client retry without a key can store them again. Retries by the load balancer never do.',
  },
  'deduplicated-consume': {
    failsOver: true,
    takesIdempotencyKey: true,
    warnsOfUnknownOutcome: false,
    description:
      'A retry with the same `Idempotency-Key` returns the same messages. The load balancer retries the request on another manager in the same way.',
  },
  'deduplicated-cancel': {
    failsOver: true,
    takesIdempotencyKey: true,
    warnsOfUnknownOutcome: true,
    description:
      'A retry with the same `Idempotency-Key` returns the result of the first attempt. The load balancer retries the request on another manager in the same way.',
  },
  'client-only': {
    failsOver: false,
    takesIdempotencyKey: false,
    warnsOfUnknownOutcome: false,
    description:
      'The load balancer does not retry the request once a manager may have received it. Clients can retry it, but the retry can fail because the first attempt took effect, for example with `TOPIC_NOT_FOUND` after a deletion.',
  },
  none: {
    failsOver: false,
    takesIdempotencyKey: false,
    warnsOfUnknownOutcome: true,
    description:
      'The load balancer does not retry the request once a manager may have received it. If an error has `"outcome": "unknown"`, check whether the request took effect before you retry.',
  },
} as const satisfies Record<string, RetryRule>
