import { BrokerError } from '@sluice/domain'

/** The id of a producer, consumer or broker, and the time of its last activity in milliseconds since the epoch. */
type SeenPair = readonly [id: number, at: number]

/** Tells the metadata leader which producers, consumers and brokers were active. */
export interface ActivityReport {
  /**
   * The sender's time when it sent the activity report, in milliseconds since the epoch. The receiver's clock may
   * differ.
   */
  readonly now: number
  readonly producers: readonly SeenPair[]
  readonly consumers: readonly SeenPair[]
  readonly brokers: readonly SeenPair[]
}

/** @throws BrokerError INVALID_REQUEST */
export function parseActivityReport(json: unknown): Omit<ActivityReport, 'now'> & { readonly now?: number } {
  const fields = (json ?? {}) as Record<string, unknown>
  const { now } = fields
  return {
    ...(Number.isSafeInteger(now) ? { now: now as number } : {}),
    producers: pairs(fields, 'producers'),
    consumers: pairs(fields, 'consumers'),
    brokers: pairs(fields, 'brokers'),
  }
}

function pairs(fields: Record<string, unknown>, name: string): readonly SeenPair[] {
  const list = fields[name] ?? []
  if (!Array.isArray(list)) throw new BrokerError('INVALID_REQUEST', `${name} must be a list`)
  if (!list.every(isPair))
    throw new BrokerError('INVALID_REQUEST', `${name} must contain [id, timestamp] pairs`)
  return list
}

function isPair(value: unknown): value is SeenPair {
  const [id, at] = Array.isArray(value) ? (value as unknown[]) : []
  return Number.isSafeInteger(id) && Number.isSafeInteger(at) && (id as number) > 0 && (at as number) >= 0
}
