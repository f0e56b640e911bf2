import type { Closers } from '@sluice/foundation'

/** A connection that publishes. */
export interface Producer {
  /** Publishes `count` messages, and resolves once all are acknowledged as described by `System.stored`. */
  send(count: number): Promise<void>
}

/** A connection that consumes a topic from the beginning. */
export interface Reader {
  /** Reads and acknowledges the next messages, and returns their number. Returns 0 if none arrive within a second. */
  read(): Promise<number>
}

/** A system that was started for a benchmark. Its connections are closed when it stops. */
export interface RunningSystem {
  readonly version: string
  /** Creates a single partition, stream or queue, replicated on all three nodes. */
  createTopic(name: string): Promise<void>
  openProducer(topic: string): Promise<Producer>
  openReader(topic: string): Promise<Reader>
}

export interface System {
  readonly name: string
  /** A description of what a publish acknowledgement guarantees. */
  readonly stored: string
  /** @throws Error that names the package to install if the system's programs are missing */
  checkInstalled(): void
  /** Starts three nodes on this machine, on free ports of 127.0.0.1, with their data in a temporary folder. */
  start(closers: Closers, signal: AbortSignal): Promise<RunningSystem>
}

/** The payload of every message. */
export const MESSAGE = 'x'.repeat(100)

/** The maximum number of messages that a consumer receives before it acknowledges them. */
export const PREFETCH = 1000
