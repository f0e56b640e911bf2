/**
 * The part of a registration that tells whether the cluster is _legacy_: older than 0.4.0. Such a cluster reports no
 * settings at the registration, cannot release messages, does not send `last_attempt`, and rejects newer request
 * fields.
 */
import type { MessageFields } from '../handler/received-message.js'
import type { ConsumerOptions } from '../options.js'

interface Registered {
  readonly leases: { readonly isLegacy: boolean } | undefined
}

/** Returns whether a message is a last attempt that must run alone. */
export type IsolationRule = (fields: MessageFields, deliveriesMax: number) => boolean

const DEFAULTS = { leaseMs: 30_000, deliveriesMax: 5 }

/**
 * Returns the settings to assume for a group whose cluster does not report them.
 *
 * That is a cluster before 0.4.0. The consumer then also recognises a last attempt by its delivery count, releases no
 * surplus, and does not grow its prefetch.
 */
export function assumedSettingsOf(options: ConsumerOptions): typeof DEFAULTS {
  // Both options may be strings of digits, so they are converted to numbers.
  const leaseMs: unknown = options.leaseMs
  const deliveriesMax: unknown = options.maxDeliveries ?? options.deliveriesMax
  return {
    leaseMs: Number(leaseMs ?? DEFAULTS.leaseMs),
    deliveriesMax: Number(deliveriesMax ?? DEFAULTS.deliveriesMax),
  }
}

/**
 * Returns whether the consumer has leases, and its cluster's version can release messages. The cluster may still reject
 * a release if its feature level is too low.
 */
export function canRelease({ leases }: Registered): boolean {
  return leases?.isLegacy === false
}

export function isolationRuleOf({ leases }: Registered): IsolationRule {
  return leases?.isLegacy === true ? isLastByCount : isMarkedLast
}

function isMarkedLast({ last_attempt }: MessageFields): boolean {
  return last_attempt === true
}

function isLastByCount({ delivery_count = 1 }: MessageFields, deliveriesMax: number): boolean {
  return delivery_count > 1 && delivery_count >= deliveriesMax
}
