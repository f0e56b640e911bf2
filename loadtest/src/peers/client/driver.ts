/** Adapts a system's client library to the workloads. Its connections stay open until the process exits. */
export interface Driver {
  readonly serverVersion: string
  /** Creates a topic, stream or queue. Only Sluice has partitions. */
  createQueue(name: string, partitions: number): Promise<Queue>
}

export interface Queue {
  /** Publishes one message, and resolves when the server has acknowledged it. Only Sluice uses the key. */
  publish(body: string, key?: string): Promise<unknown>
  /** Inserts many messages at once, for a system whose `publish` would take too long to build a backlog. */
  insert?(bodies: readonly string[]): Promise<unknown>
  /** Inserts many jobs at once. A higher priority runs first, and 0 means none. */
  insertPrioritised?(jobs: readonly { readonly body: string; readonly priority: number }[]): Promise<unknown>
  /** Waits until this many messages are in every replica's database. Only Sluice defers that write. */
  untilFlushed?(messages: number): Promise<void>
  /** Starts a worker that acknowledges each message after `handle` has returned. */
  startWorker(options: WorkerOptions): Promise<Worker>
}

export interface WorkerOptions {
  readonly handle: (body: string) => void
  readonly onError: (error: unknown) => void
  /** The maximum number of unacknowledged messages, for RabbitMQ and NATS. */
  readonly prefetch: number
  /** Only Sluice supports `key`. */
  readonly order: 'any' | 'key'
}

export interface Worker {
  /** Stops the worker, and resolves when the server has recorded the acknowledgements of all handled messages. */
  stop(): Promise<void>
}
