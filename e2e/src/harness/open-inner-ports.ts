/**
 * Lets tests read the routes of brokers and managers with plain requests. A test of the real default overrides the
 * setting: with an empty string for `sluice start`, and with a secret otherwise.
 */
export const OPEN_INNER_PORTS = { SLUICE_CLUSTER_SECRET: 'none' } as const
