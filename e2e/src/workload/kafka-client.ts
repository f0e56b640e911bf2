import kafkajs, { type Kafka, type Producer, type RetryOptions } from 'kafkajs'

/** KafkaJS gives up quickly with these settings, and the workload's clients then retry without a limit. */
export const SHORT_RETRIES = { retries: 1, initialRetryTime: 50, maxRetryTime: 200 } satisfies RetryOptions

/** Returns a KafkaJS client whose timeouts let it leave a paused or isolated broker during a fault. */
export function kafkaClient(brokers: readonly string[]): Kafka {
  return new kafkajs.Kafka({
    brokers: [...brokers],
    clientId: 'chaos',
    connectionTimeout: 3000,
    requestTimeout: 10_000,
    retry: SHORT_RETRIES,
    logLevel: kafkajs.logLevel.NOTHING,
  })
}

/** Returns Sluice's name of a Kafka partition: `orders.1` for the index 0. */
export function partitionName(topic: string, index: number): string {
  return `${topic}.${index + 1}`
}

export function idempotentProducer(kafka: Kafka): Producer {
  return kafka.producer({
    idempotent: true,
    allowAutoTopicCreation: false,
    createPartitioner: kafkajs.Partitioners.DefaultPartitioner,
    retry: SHORT_RETRIES,
  })
}

/** Returns the broker's error, if it is one that Kafka's protocol defines as not retriable. */
export function rejectionOf(error: unknown): { readonly status: number; readonly body: string } | undefined {
  if (!(error instanceof Error)) return undefined
  if (!(error instanceof kafkajs.KafkaJSProtocolError)) return rejectionOf(error.cause)
  const { code, type, retriable } = error
  return retriable ? undefined : { status: code, body: JSON.stringify({ code: type }) }
}
