import { isCode, SluiceError } from '../../sluice-error.js'
import type { ConsumerOptions } from '../options.js'

/** Awaits a request, and returns false if the cluster is being upgraded and does not support it yet. */
export async function isSupported(request: Promise<unknown>): Promise<boolean> {
  try {
    await request
    return true
  } catch (error) {
    if (isCode(error, 'UNSUPPORTED_VERSION') || isCode(error, 'ROUTE_NOT_FOUND')) return false
    // Version 0.4.0 does not know this field in a release.
    if (isCode(error, 'INVALID_REQUEST') && (error as SluiceError).response['field'] === 'delay_ms')
      return false
    throw error
  }
}

/** @throws SluiceError UNSUPPORTED_VERSION if a cluster before 0.5.0 has rejected a newer option as invalid */
export function checkSupported(error: unknown, { from, order }: ConsumerOptions): void {
  if (!isCode(error, 'INVALID_REQUEST')) return
  const { field } = (error as SluiceError).response
  const isKafkaStart = field === 'start' && from === 'kafka'
  if (!isKafkaStart && !(field === 'order' && order === 'fair')) return
  const subject = isKafkaStart ? "Starting at a Kafka group's offsets" : 'Fair order'
  const text = `${subject} needs Sluice 0.5.0 and feature level 6. Upgrade the cluster.`
  throw new SluiceError('UNSUPPORTED_VERSION', text, { retriable: false, outcome: 'no', cause: error })
}
