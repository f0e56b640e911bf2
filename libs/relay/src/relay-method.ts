/** The numbers are sent on the wire and must never be reused. */
export const RelayMethod = {
  /** A request that carries a client's HTTP request. Its response is the manager's complete HTTP response. */
  CALL: 1,
  /** One-way: a client has disconnected. The payload is its request's attempt number. */
  CALLER_LEFT: 2,
  /** A consume response did not reach its client. The payload is its receipt. */
  UNDELIVERED: 3,
  /** A one-way message with the number of managers among which the load balancer distributes requests, in 4 bytes. */
  MANAGER_COUNT: 4,
  /**
   * A health check. A payload of the byte 1 also asks for the `ClusterView`. The load balancer's `AttemptClock` can follow the second byte, as a double.
   */
  HEALTH: 5,
  /** Confirms or renews pending deliveries. The payload is a `confirmationBatch`, and the response `failedConfirmations`. */
  CONFIRM: 6,
  /** One-way: the size of the responses that the load balancer's clients have not received, as a double. 0.10.0 ignores it. */
  CLIENT_UNSENT: 705,
  /** One-way: the load balancer's report, as in the RPC REPORT_PROCESSES. */
  PROCESS_REPORTS: 250,
} as const
