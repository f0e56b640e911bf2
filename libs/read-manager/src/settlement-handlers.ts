import { ackIdOf, type API, type ResponseOf, type SettleMessagesRequest } from '@sluice/contracts'
import type { ConsumerOffsets } from './consumer-offsets.js'
import type { MessageSettlement } from './leases/message-settlement.js'

export interface SettlementParts {
  readonly settlement: MessageSettlement
  readonly offsets: Pick<ConsumerOffsets, 'acknowledge'>
}

type Handlers = {
  readonly [Name in 'acknowledge' | 'nack' | 'release' | 'extend']: (
    request: ReturnType<(typeof API)[Name]['request']['parse']>,
  ) => Promise<WithoutStatus<ResponseOf<Name>>>
}

type WithoutStatus<Response> = Response extends unknown ? Omit<Response, 'status'> : never

/** Returns the handlers that HTTP and relayed requests share. */
export function settlementHandlers({ settlement, offsets }: SettlementParts): Handlers {
  return {
    async acknowledge(request) {
      if ('messages' in request) {
        const { finished } = await settlement.ack(request)
        const acknowledged = request.messages.length
        return {
          acknowledged,
          message: `${acknowledged} messages were acknowledged`,
          already_finished: finished.map(ackIdOf),
          ...resultErrorsOf(request),
        }
      }
      const acknowledged = await offsets.acknowledge(request)
      const message = `Consumer ID ${request.consumerId} acknowledged ${acknowledged.partition} up to ${request.offset}`
      return { ...acknowledged, message }
    },
    async nack(request) {
      const { final, finished } = await settlement.nack(request)
      const returned = request.messages.length
      return {
        returned,
        message: `${returned} messages were nacked`,
        ...(final.length > 0 && { final: final.map(ackIdOf) }),
        already_finished: finished.map(ackIdOf),
      }
    },
    async release(request) {
      await settlement.release(request)
      const released = request.messages.length
      return { released, message: `${released} messages were released` }
    },
    async extend(request) {
      await settlement.extend(request)
      const extended = request.messages.length
      return { extended, message: `${extended} leases were extended` }
    },
  }
}

function resultErrorsOf({
  results,
}: SettleMessagesRequest): { result_errors: Record<string, string> } | undefined {
  let errors: Record<string, string> | undefined
  for (const [message, { isError, text }] of results ?? [])
    if (isError) (errors ??= {})[ackIdOf(message)] = text
  return errors && { result_errors: errors }
}
