import { BrokerError } from '@sluice/domain'

/** How many bytes the bodies of open calls may take in memory, all together. */
export class BodyBudget {
  readonly #bytesMax: number
  #usedBytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Why there is no room for so many bytes more; undefined when there is. */
  refusal(sizeBytes: number): BrokerError | undefined {
    if (this.#usedBytes + sizeBytes <= this.#bytesMax) return undefined
    return new BrokerError(
      'OVERLOADED',
      `the load balancer is already buffering ${this.#usedBytes} bytes of request bodies; retry later`,
      {
        component: 'load-balancer',
      },
    )
  }

  take(sizeBytes: number): void {
    this.#usedBytes += sizeBytes
  }

  giveBack(sizeBytes: number): void {
    this.#usedBytes -= sizeBytes
  }
}
