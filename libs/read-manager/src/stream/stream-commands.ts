import { ackIdOf, API, errorBody, keepJobValueDigits, parseAck, parseAckMessages } from '@sluice/contracts'
import { BrokerError } from '@sluice/domain'
import { checkJsonStructure } from '@sluice/service'
import type { Logger } from 'pino'
import type { ConsumerIdentity } from '../consumer-directory.js'
import type { ConsumerOffsets } from '../consumer-offsets.js'
import type { MessageSettlement } from '../leases/message-settlement.js'
import { CommandOrder } from './command-order.js'
import type { CommandHandler } from './web-socket-client.js'

interface StreamCommandsParts {
  readonly offsets: Pick<ConsumerOffsets, 'acknowledge'>
  readonly settlement: Pick<MessageSettlement, 'ack' | 'nack' | 'release' | 'extend'>
  readonly logger: Logger
}

/** The optional fields of each command. */
const COMMANDS: Readonly<Record<string, readonly string[]>> = {
  ack: ['results', 'result_errors'],
  nack: ['delay_ms', 'error', 'stack', 'dead_letter'],
  release: ['delay_ms'],
  extend: ['lease_ms', 'progress'],
}

type Fields = Readonly<Record<string, unknown>>

/** Executes the ack, nack, release and extend commands that clients send on their WebSocket stream. */
export class StreamCommands {
  readonly #parts: StreamCommandsParts

  constructor(parts: StreamCommandsParts) {
    this.#parts = parts
  }

  /** Returns the handler for one stream. */
  handlerFor(consumer: ConsumerIdentity, requestId: string): CommandHandler {
    const order = new CommandOrder()
    return (text) => this.#respond(consumer, requestId, order, text)
  }

  /**
   * Executes a command such as `{"ack":["…"]}`. The response names the same messages, or after a partial failure only
   * those that failed.
   */
  async #respond(
    { consumerId, topic }: ConsumerIdentity,
    requestId: string,
    order: CommandOrder,
    text: string,
  ): Promise<string> {
    let command: Fields = {}
    try {
      command = parseCommand(text)
      const identity = { consumer_id: consumerId, topic_name: topic }
      const details = await order.run(Object.values(subjectOf(command)).flat(), () =>
        this.#execute(identity, command),
      )
      return JSON.stringify({ status: 'success', ...subjectOf(command), ...details })
    } catch (error) {
      const failure = error instanceof BrokerError ? error : this.#internal(error, requestId)
      const { ack_ids, field, ...body } = errorBody(failure, 'read-manager')
      const [name] = Object.keys(subjectOf(command))
      const isSubject = field === 'ack_ids' && name !== undefined
      return JSON.stringify({
        ...body,
        ...(field === undefined ? {} : { field: isSubject ? name : field }),
        ...subjectOf(command),
        ...(ack_ids === undefined || name === undefined ? {} : { [name]: ack_ids }),
      })
    }
  }

  /** Returns the further fields of the response. */
  async #execute(identity: Fields, { ack, nack, release, extend, ...more }: Fields): Promise<Fields> {
    const { settlement, offsets } = this.#parts
    if (Array.isArray(ack)) await settlement.ack(parseAckMessages({ ...more, ...identity, ack_ids: ack }))
    else if (ack !== undefined)
      await offsets.acknowledge(parseAck({ ...more, ...positionOf(ack), ...identity }))
    else if (nack !== undefined) {
      const { final } = await settlement.nack(
        API.nack.request.parse({ body: { ...more, ...identity, ack_ids: nack } }),
      )
      if (final.length > 0) return { final: final.map(ackIdOf) }
    } else if (release !== undefined)
      await settlement.release(
        API.release.request.parse({ body: { ...more, ...identity, ack_ids: release } }),
      )
    else
      await settlement.extend(API.extend.request.parse({ body: { ...more, ...identity, ack_ids: extend } }))
    return {}
  }

  #internal(error: unknown, requestId: string): BrokerError {
    this.#parts.logger.error({ err: error, requestId }, 'a stream command failed with an internal error')
    return new BrokerError('INTERNAL', 'internal error; the log of this component has the details', {
      outcome: 'unknown',
    })
  }
}

/** @throws BrokerError MALFORMED_JSON, INVALID_REQUEST */
function parseCommand(text: string): Fields {
  checkJsonStructure(text)
  let command: unknown
  try {
    command = JSON.parse(text)
  } catch (cause) {
    throw new BrokerError('MALFORMED_JSON', 'a WebSocket command must be valid JSON', { cause })
  }
  const fields = typeof command === 'object' && command !== null && !Array.isArray(command) ? command : {}
  const names = Object.keys(fields)
  const name = Object.keys(COMMANDS).find((known) => names.includes(known))
  if (name === undefined)
    throw new BrokerError(
      'INVALID_REQUEST',
      'a WebSocket command must be an object with ack, nack, release or extend',
    )
  const unknown = names.find((one) => one !== name && !COMMANDS[name]!.includes(one))
  if (unknown !== undefined)
    throw new BrokerError('INVALID_REQUEST', `${unknown} is not a field of the ${name} command`, {
      field: unknown,
    })
  keepJobValueDigits(fields, text)
  return fields as Fields
}

/** Returns the field of a WebSocket command that lists its messages, such as `{ ack: [ids] }`. */
function subjectOf(command: Fields): Fields {
  const name = Object.keys(COMMANDS).find((known) => command[known] !== undefined)
  return name === undefined ? {} : { [name]: command[name] }
}

function positionOf(ack: unknown): Fields {
  const names = typeof ack === 'object' && ack !== null ? Object.keys(ack) : []
  if (names.length === 2 && names.includes('partition') && names.includes('offset')) return ack as Fields
  throw new BrokerError(
    'INVALID_REQUEST',
    'ack must be a list of ack ids, or an object with partition and offset',
    {
      field: 'ack',
    },
  )
}
