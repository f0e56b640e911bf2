/** The RPC methods between load balancers and managers. The numbers are sent on the wire and must never be reused. */
export const RelayMethod = {
  /** A request that carries a client's HTTP request. Its response is the manager's complete HTTP response. */
  CALL: 1,
  /**
   * A one-way message that tells a manager that the client of a forwarded request has disconnected. Its payload is the
   * request's attempt number.
   */
  CALLER_LEFT: 2,
  /**
   * A request that reports that a consume response did not reach its client. Its payload is the receipt that identifies
   * the response's messages.
   */
  UNDELIVERED: 3,
  /** A one-way message with the number of managers among which the load balancer distributes requests, in 4 bytes. */
  MANAGER_COUNT: 4,
} as const
