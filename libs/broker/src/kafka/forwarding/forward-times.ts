/** How long a forwarded request waits for a leader. It covers a failed transfer and an election. */
export const LEADER_WAIT_MS = 5000
export const LEADER_BACKOFF = { firstMs: 2, maxMs: 100 }
export const FORWARD_TIME = { timeoutMs: 15_000 }
