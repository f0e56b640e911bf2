import { type Result, resultsOf } from './consume/batch-results.js'
import type { Message } from './consume/message.js'
import type { BatchOptions, SubscribeOptions, WorkOptions } from './consume/options.js'
import { type BatchHandler, type Handler, optionsAndHandler, type WorkArguments } from './consume/worker.js'
import type { OutgoingMessage, Published } from './publish/outgoing-message.js'
import { checkOutgoing, type Messages } from './publish/publish-all.js'
import type { PublishOptions } from './publish/publish-options.js'
import { jsonOf } from './publish/value-json.js'
import { invalidMessage } from './sluice-error.js'
import { type StandardSchema, validate } from './standard-schema.js'

/** A message whose value fits the schema of its topic. */
export interface TypedMessage<Value> extends Message {
  readonly value: Value
}

export interface TypedSubscribeOptions extends SubscribeOptions {
  /**
   * Told of a message that does not fit the schema, which is then left out. Without it such a message ends the loop with an
   * error.
   */
  readonly onInvalid?: ((message: Message, problem: string) => void) | undefined
}

/** A topic whose messages are JSON that fits a schema. */
export interface Topic<Input, Output = Input> {
  readonly name: string
  /** As `sluice.publish`, of a value that fits the schema. */
  publish(value: Input, options?: PublishOptions): Promise<Published>
  /** As `sluice.publishAll`, of values that fit the schema. */
  publishAll(messages: Messages<Input>): Promise<number>
  /** As `sluice.subscribe`; each message has a `value` that the schema gave back. */
  subscribe(options?: TypedSubscribeOptions): AsyncGenerator<TypedMessage<Output>, void, undefined>
  /** As `sluice.work`. A message that does not fit the schema fails like one whose handler throws. */
  work(...given: WorkArguments<WorkOptions, Handler<TypedMessage<Output>>>): Promise<void>
  /** As `sluice.workBatch`. A message that does not fit the schema fails, and is left out of the batch. */
  workBatch(...given: WorkArguments<BatchOptions, BatchHandler<TypedMessage<Output>>>): Promise<void>
}

/** The untyped calls that a typed topic is made of. */
export interface TopicCalls {
  publish(topic: string, value: unknown, options?: PublishOptions): Promise<Published>
  publishAll(topic: string, messages: Messages): Promise<number>
  subscribe(topic: string, options?: SubscribeOptions): AsyncGenerator<Message, void, undefined>
  work(topic: string, options: WorkOptions, handler: Handler): Promise<void>
  workBatch(topic: string, options: BatchOptions, handler: BatchHandler): Promise<void>
}

export function typedTopic<Input, Output>(
  calls: TopicCalls,
  name: string,
  schema: StandardSchema<Input, Output>,
): Topic<Input, Output> {
  /** Readers get what the schema makes of the value, so the value itself is sent. */
  const encode = (value: Input): string => {
    const result = validate(schema, value)
    if ('problem' in result) throw invalidMessage(`the value does not fit topic ${name}: ${result.problem}`)
    const json = jsonOf(value)
    const readBack = validate(schema, JSON.parse(json))
    if ('value' in readBack) return json
    throw invalidMessage(
      `consumers of topic ${name} could not read the value, because its JSON does not fit the schema: ${readBack.problem}. ` +
        'Use a schema that accepts the JSON form, such as z.coerce.date() for a Date.',
    )
  }
  return {
    name,
    // Not after an await, and the next call would overtake this one.
    publish: async (value, options) => calls.publish(name, encode(value), options),
    publishAll: (messages) => calls.publishAll(name, encodeAll(messages, encode)),
    subscribe: ({ onInvalid, ...options } = {}) =>
      typedMessages(calls.subscribe(name, options), schema, onInvalid),
    work: (...given) => {
      const [options, handler] = optionsAndHandler(given)
      return calls.work(name, options, (message) => handler(typed(message, schema)))
    },
    workBatch: (...given) => {
      const [options, handler] = optionsAndHandler(given)
      return calls.workBatch(name, options, (messages) => typedResults(messages, schema, handler))
    },
  }
}

async function* encodeAll<Value>(
  messages: Messages<Value>,
  encode: (value: Value) => string,
): AsyncGenerator<OutgoingMessage, void, undefined> {
  for await (const message of messages) yield { ...message, value: encode(checkOutgoing(message).value) }
}

async function* typedMessages<Output>(
  messages: AsyncIterable<Message>,
  schema: StandardSchema<unknown, Output>,
  onInvalid: TypedSubscribeOptions['onInvalid'],
): AsyncGenerator<TypedMessage<Output>, void, undefined> {
  for await (const message of messages) {
    const result = valueOf(message, schema)
    if ('value' in result) yield Object.assign(message, { value: result.value })
    else if (onInvalid === undefined) throw misfit(message, result.problem)
    else onInvalid(message, result.problem)
  }
}

async function typedResults<Output>(
  messages: readonly Message[],
  schema: StandardSchema<unknown, Output>,
  handler: BatchHandler<TypedMessage<Output>>,
): Promise<readonly Result[]> {
  const fitting: TypedMessage<Output>[] = []
  const misfits = messages.map((message): Result | undefined => {
    try {
      fitting.push(typed(message, schema))
      return undefined
    } catch (reason) {
      return { status: 'rejected', reason }
    }
  })
  const results = fitting.length === 0 ? [] : await resultsOf(handler, fitting)
  let next = 0
  return misfits.map((failure) => failure ?? results[next++]!)
}

/** @throws SluiceError INVALID_MESSAGE */
function typed<Output>(message: Message, schema: StandardSchema<unknown, Output>): TypedMessage<Output> {
  const result = valueOf(message, schema)
  if ('problem' in result) throw misfit(message, result.problem)
  return Object.assign(message, { value: result.value })
}

function misfit({ offset, partition }: Message, problem: string): Error {
  return invalidMessage(`the message at offset ${offset} of ${partition} does not fit its topic: ${problem}`)
}

function valueOf<Output>(
  message: Message,
  schema: StandardSchema<unknown, Output>,
): ReturnType<typeof validate<Output>> {
  let value: unknown
  try {
    value = message.json()
  } catch (error) {
    return { problem: (error as Error).message }
  }
  return validate(schema, value)
}
