export interface DeliveryCount {
  readonly deliveries: number
  /** Set only in response to `sharesLast`: a last attempt need not run alone. */
  readonly isShared?: true
}

const IS_SHARED = 2 ** 31

/** Packs a delivery count into 32 bits. */
export function packCount({ deliveries, isShared }: DeliveryCount): number {
  return isShared === true ? deliveries + IS_SHARED : deliveries
}

export function unpackCount(packed: number): DeliveryCount {
  return packed < IS_SHARED ? { deliveries: packed } : { deliveries: packed - IS_SHARED, isShared: true }
}
