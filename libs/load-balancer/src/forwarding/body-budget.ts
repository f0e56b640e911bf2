import { BrokerError } from '@sluice/domain'
import type { ByteBudget } from '@sluice/foundation'

/** Returns the error for a request body that does not fit in the memory budget. */
export function overBudget({ usedBytes }: ByteBudget): BrokerError {
  return new BrokerError(
    'OVERLOADED',
    `the load balancer is already buffering ${usedBytes} bytes of request bodies; retry later`,
    { component: 'load-balancer' },
  )
}
