import { authorizationOf } from '@sluice/contracts'
import type { Admission } from '@sluice/foundation'
import { abandonmentOf } from '@sluice/service'
import { type Exchange, hasLeft } from './exchange.js'
import { asksToWait, type Forwarder } from './forwarder.js'
import type { ManagerGroup } from '../managers/manager-group.js'
import type { RouteRule } from './routes.js'

/**
 * Forwards a request that can wait in its turn. Without this, a flood would take every connection to the managers before
 * they could tell its access key from the others.
 * @throws BrokerError OVERLOADED, or what `Forwarder.forward` throws
 */
export function forwardInTurn(
  { admission, forwarder }: { readonly admission: Admission; readonly forwarder: Forwarder },
  rule: RouteRule,
  group: ManagerGroup,
  exchange: Exchange,
): Promise<void> {
  const applicant = {
    owner: authorizationOf(exchange.request.headers) ?? '',
    operation: rule.name,
    resource: exchange.topic,
    caller: {
      get signal() {
        return abandonmentOf(exchange.response)
      },
    },
    isParked: () => asksToWait(rule, exchange),
  }
  return admission.run(applicant, async () => {
    if (!hasLeft(exchange))
      await new Promise<void>((ended) => forwarder.forward(rule, group, exchange, ended))
  })
}
