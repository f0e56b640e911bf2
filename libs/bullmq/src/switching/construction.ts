import { EventEmitter } from 'node:events'
import type { WorkerOptions } from 'bullmq'

/** A `Queue`, `Worker`, `QueueEvents` or `FlowProducer` of any version. Its constructor sets these fields. */
export interface BullmqInstance {
  readonly name?: string
  readonly opts?: WorkerOptions
  /** The backend, from BullMQ 6 on. */
  readonly backend?: object
  /** The Redis connection, before BullMQ 6. */
  readonly connection?: object
  /** The processes or threads of a worker whose processor is sandboxed. */
  readonly childPool?: object
}

type Init = (this: object, ...args: unknown[]) => unknown

/**
 * Calls the listener at the start of each BullMQ constructor, before the backend is created.
 *
 * BullMQ's classes extend `EventEmitter`, whose constructor calls `EventEmitter.init`, as Node's own `domain` module expects.
 * Unlike a hook in the module loader, this also notices a bundled BullMQ, and one that Jest or a custom loader has loaded.
 */
export function onConstruction(listener: (instance: BullmqInstance) => void): void {
  const emitter = EventEmitter as { init?: Init }
  const { init } = emitter
  if (init === undefined)
    throw new Error(`sluice/bullmq/register does not support Node ${process.version}. Use sluiceBackend().`)
  emitter.init = function (...args) {
    // A minifier renames classes, but keeps the names of their members.
    if ('waitUntilReady' in this && 'Job' in this) listener(this as BullmqInstance)
    return init.apply(this, args)
  }
}
