import { BrokerError } from '@sluice/domain'

/** Turns the failure of one step into that of the whole request, which may have another outcome. */
export function withOutcome(cause: unknown, outcome: BrokerError['outcome'], prefix = ''): unknown {
  if (!(cause instanceof BrokerError)) return cause
  return new BrokerError(cause.code, prefix + cause.message, { component: cause.component, outcome, cause })
}
