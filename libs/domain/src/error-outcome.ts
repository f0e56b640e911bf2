import { BrokerError } from './errors.js'

/** Turns the failure of one step into that of the whole request, which may have another outcome. */
export function withOutcome(cause: unknown, outcome: BrokerError['outcome'], prefix = ''): unknown {
  if (!(cause instanceof BrokerError)) return cause
  return new BrokerError(cause.code, prefix + cause.message, { component: cause.component, outcome, cause })
}

/** Awaits a step that follows a change. Its failure must not claim that the request had no effect. */
export function afterChange<Result>(step: Promise<Result>): Promise<Result> {
  return step.catch((error: unknown) => {
    throw error instanceof BrokerError && error.outcome === 'no' ? withOutcome(error, 'unknown') : error
  })
}
