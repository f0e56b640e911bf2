import type { ProduceRequest } from '@sluice/contracts'

export const PRIORITY_IGNORED = {
  code: 'OPTION_IGNORED',
  message: 'The option "priority" has no effect below feature level 10.',
} as const

/** Gives the messages of a released outbox relay their priorities. */
export function withRelayedPriorities(request: ProduceRequest): ProduceRequest {
  const messages = request.messages.map((message, i) => {
    const priority = request.priorities?.get(i) ?? 0
    return priority === 0 ? message : { ...message, options: { priority, ...message.options } }
  })
  return { ...request, messages }
}
