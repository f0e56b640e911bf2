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

/** A message whose value has been validated against the schema of its topic. */
export interface TypedMessage<Value> extends Message {
  /** The message's value, parsed as JSON and then validated and transformed by the topic's schema. */
  readonly value: Value
}

/** The options of `subscribe()` on a typed topic. */
export interface TypedSubscribeOptions extends SubscribeOptions {
  /**
   * Called with a message that does not match the schema, which is then skipped. Without this callback, such a message
   * ends the loop with an error.
   */
  readonly onInvalid?: ((message: Message, problem: string) => void) | undefined
}

/** A topic whose values are JSON that matches a schema. `sluice.topic()` returns it. */
export interface Topic<Input, Output = Input> {
  /** The name of the topic. */
  readonly name: string
  /** Validates a value against the topic's schema, and publishes it as JSON. */
  publish(value: Input, options?: PublishOptions): Promise<Published>
  /** Publishes an iterable of messages with backpressure, and validates each value against the topic's schema first. */
  publishAll(messages: Messages<Input>): Promise<number>
  /**
   * Returns an async iterator over the topic's messages. Each has a `value`, which is the output of the topic's schema.
   */
  subscribe(options?: TypedSubscribeOptions): AsyncGenerator<TypedMessage<Output>, void, undefined>
  /**
   * Starts a worker that calls a handler for every message. A message that does not match the topic's schema fails as
   * if its handler had thrown.
   */
  work(...given: WorkArguments<WorkOptions, Handler<TypedMessage<Output>>>): Promise<void>
  /**
   * Starts a worker that calls a handler with batches of messages. A message that does not match the topic's schema
   * fails, and is left out of the batch.
   */
  workBatch(...given: WorkArguments<BatchOptions, BatchHandler<TypedMessage<Output>>>): Promise<void>
}

/** The untyped methods that a typed topic delegates to. */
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
  /** Encodes the schema's input, not its output, because consumers apply the schema themselves. */
  const encode = (value: Input): string => {
    const result = validate(schema, value)
    if ('problem' in result)
      throw invalidMessage(`the value does not match the schema of topic ${name}: ${result.problem}`)
    const json = jsonOf(value)
    const readBack = validate(schema, JSON.parse(json))
    if ('value' in readBack) return json
    throw invalidMessage(
      `consumers of topic ${name} could not read the value, because its JSON does not match the schema: ${readBack.problem}. ` +
        'Use a schema that accepts the JSON form, such as z.coerce.date() for a Date.',
    )
  }
  return {
    name,
    // Nothing is awaited before the publish, so that a later call cannot overtake this one.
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
  return invalidMessage(
    `the message at offset ${offset} of ${partition} does not match the topic's schema: ${problem}`,
  )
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
