import { isCode, SluiceError } from '../../sluice-error.js'
import type { ConsumerOptions } from '../options.js'

/**
 * Awaits a request, and returns false if the cluster's version or feature level does not support it. Other errors are
 * rethrown.
 *
 * Below feature level 6, for example, a release cannot have a delay. `Settlements` then sends a nack with that delay,
 * and the worker reports the substitution.
 */
export async function isSupported(request: Promise<unknown>): Promise<boolean> {
  try {
    await request
    return true
  } catch (error) {
    if (isCode(error, 'UNSUPPORTED_VERSION') || isCode(error, 'ROUTE_NOT_FOUND')) return false
    // Version 0.4.0 rejects `delay_ms` in a request to release messages.
    if (isCode(error, 'INVALID_REQUEST') && (error as SluiceError).response['field'] === 'delay_ms')
      return false
    throw error
  }
}

/** @throws SluiceError UNSUPPORTED_VERSION if an older cluster has rejected a newer option as invalid */
export function checkSupported(error: unknown, { from, order }: ConsumerOptions): void {
  if (!isCode(error, 'INVALID_REQUEST')) return
  const { field } = (error as SluiceError).response
  if (field === 'max_stalls') throw unsupported('maxStalls needs Sluice 0.9.0 and feature level 10.', error)
  const isKafkaStart = field === 'start' && from === 'kafka'
  if (!isKafkaStart && !(field === 'order' && order === 'fair')) return
  const subject = isKafkaStart ? "Starting at a Kafka group's offsets" : 'Fair order'
  throw unsupported(`${subject} needs Sluice 0.5.0 and feature level 6.`, error)
}

function unsupported(requirement: string, cause: unknown): SluiceError {
  const text = `${requirement} Upgrade the cluster.`
  return new SluiceError('UNSUPPORTED_VERSION', text, { retriable: false, outcome: 'no', cause })
}
