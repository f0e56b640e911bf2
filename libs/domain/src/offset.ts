import type { Brand } from '@sluice/foundation'
import { BrokerError } from './errors.js'

/** The position of a message in its partition. Offsets start at 0, are assigned consecutively, and are never reused. */
export type Offset = Brand<number, 'Offset'>

/** Validates a number and converts it to an `Offset`. @throws BrokerError INVALID_REQUEST */
export function toOffset(value: number, field = 'offset'): Offset {
  if (!Number.isSafeInteger(value) || value < 0)
    throw new BrokerError('INVALID_REQUEST', `${field} must be a non-negative integer, not ${value}`, {
      field,
    })
  return value as Offset
}
