import { BrokerError } from '@sluice/domain'
import type { PartitionInfo } from '@sluice/metadata'

export function tooLate(partition: PartitionInfo): BrokerError {
  return new BrokerError('TIMEOUT', `there was no time left to ask ${partition.name}`, { outcome: 'no' })
}

/**
 * The partition was removed with its topic, or after everything in it was read; or the consumer was deregistered. There is
 * nothing to give, and the metadata says which of it is so.
 */
export function isGone(error: unknown): boolean {
  return (
    error instanceof BrokerError && (error.code === 'TOPIC_NOT_FOUND' || error.code === 'CONSUMER_NOT_FOUND')
  )
}

/** The partition may have given messages. */
export function isInDoubt(error: unknown): boolean {
  return error instanceof BrokerError ? error.outcome === 'unknown' : true
}
