/*
 * The path of a job from `add()` to `completed`:
 *
 * 1. BullMQ calls the factory below for each `Queue`, `Worker` and `QueueEvents`, and gets a backend
 *    (`backend/backend.ts`). The backends of one queue share a `SharedQueue` (`queue/shared-queue.ts`), which creates the
 *    topic (`topic-name.ts`), its group and the side topics (`queue/queue-setup.ts`), and keeps verifying them.
 * 2. `add()` reaches `jobs/producer.ts`, which publishes the job's data with its custom id as the dedup key (`rules/ids.ts`)
 *    and its options in the header `bullmq` (`rules/envelope.ts`). The job is now durable.
 * 3. A worker calls `moveToActive()` in `backend/processing.ts`. `worker/job-source.ts` starts the native worker of
 *    `worker/feed.ts`, which receives the message, refreshes the notes (`queue/notes.ts`), and offers the message.
 * 4. `worker/job-source.ts` takes the message, builds BullMQ's job (`jobs/job-json.ts`), and keeps a lock (`queue/lock.ts`).
 *    The client library extends the lease while BullMQ runs the processor.
 * 5. BullMQ calls `moveToCompleted()` in `backend/processing.ts`. `worker/attempts.ts` claims the lock, acknowledges the
 *    message with the result, and waits for the broker's confirmation. The worker then emits `completed`.
 * 6. `queue/event-writer.ts` publishes that event, and `queue/event-reader.ts` passes it to each `QueueEvents`.
 * 7. `worker/housekeeping.ts` later applies a `count` or an `age` (`jobs/trims.ts`, `jobs/broker-store.ts`).
 *
 * The functions in `rules/` make no requests, so their tests need no cluster.
 */
import type { Sluice } from '@sluice/client'
import type { BackendFactory, QueueOptions } from 'bullmq'
import { createBackend } from './backend/backend.js'
import { noFlows } from './errors.js'
import { warnIfUntested } from './option-warnings.js'
import { SharedQueue } from './queue/shared-queue.js'
import { ConvertingStore } from './stored/converting-store.js'
import { loadedCopies } from './switching/copies.js'
import { checkManualSwitch, IS_SLUICE } from './switching/not-switched.js'
import { topicOf } from './topic-name.js'
import { checkWorkerOptions } from './worker/worker-options.js'

/**
 * Returns a factory for BullMQ's `setDefaultBackendFactory()`, which stores every queue in Sluice. Close the client after
 * the queues and workers.
 */
export function sluiceBackend(sluice: Sluice): BackendFactory {
  if (typeof (Object(sluice) as Partial<Sluice>).queue !== 'function')
    throw new TypeError('sluiceBackend() expects a client, as in sluiceBackend(new Sluice(url)).')
  const factory = backendFactoryOf(sluice)
  checkManualSwitch(factory)
  return factory
}

/** Returns the factory that both `sluiceBackend()` and the preload (`register.ts`) give to BullMQ. */
export function backendFactoryOf(sluice: Sluice): BackendFactory {
  for (const { version } of loadedCopies()) if (version !== undefined) warnIfUntested(version)
  const open = new Map<string, { readonly queue: SharedQueue; userCount: number }>()
  return (name, options, { blocking = false, withBlockingConnection = false } = {}) => {
    if (name === '') throw noFlows('FlowProducer')
    if (withBlockingConnection) checkWorkerOptions(options)
    const topic = topicOf(name, (options as QueueOptions).prefix)
    const entry = open.get(topic) ?? {
      queue: new SharedQueue(sluice, topic, (queue) => new ConvertingStore(queue)),
      userCount: 0,
    }
    open.set(topic, entry)
    entry.userCount++
    const backend = createBackend({
      queue: entry.queue,
      name,
      options,
      isWorker: withBlockingConnection,
      readsEvents: blocking,
      onClose() {
        if (--entry.userCount > 0) return
        open.delete(topic)
        entry.queue.close()
      },
    })
    return Object.assign(backend, { [IS_SLUICE]: true })
  }
}
