const HOUR_MS = 3_600_000
/** For `lease_ms`, `retry_delay_ms` and `delay_ms`. */
export const LEASE_MS = { min: 1000, max: 24 * HOUR_MS, default: 30_000 }
export const RETRY_DELAY_MS_MAX = 24 * HOUR_MS
export const DELIVERIES_MAX = { max: 1000, default: 5 }
/** How long messages are held for earlier ones, with `order: time`. */
export const WINDOW_MS = { min: 1, max: 60_000, default: 1000 }
export const RETRY_BACKOFFS = ['fixed', 'exponential'] as const
/** The default of `retry_delay_max_ms`. */
export const BACKOFF_MS_MAX = HOUR_MS
export const DEAD_LETTER_POLICIES = ['skip', 'block'] as const
