import type { Sluice } from '@sluice/client'
import type { BackendFactory, QueueOptions } from 'bullmq'
import { SluiceBackend } from './backend/backend.js'
import { noFlows } from './errors.js'
import { SharedQueue } from './queue/shared-queue.js'
import { topicOf } from './topic-name.js'
import { checkWorkerOptions } from './worker/worker-options.js'

/**
 * Returns a factory for BullMQ's `setDefaultBackendFactory()`, which stores every queue in Sluice. Close the client after
 * the queues and workers.
 */
export function sluiceBackend(sluice: Sluice): BackendFactory {
  if (typeof (Object(sluice) as Partial<Sluice>).queue !== 'function')
    throw new TypeError('sluiceBackend() expects a client, as in sluiceBackend(new Sluice(url)).')
  const open = new Map<string, { readonly queue: SharedQueue; userCount: number }>()
  return (name, options, { blocking = false, withBlockingConnection = false } = {}) => {
    if (name === '') throw noFlows('FlowProducer')
    if (withBlockingConnection) checkWorkerOptions(options)
    const topic = topicOf(name, (options as QueueOptions).prefix)
    const entry = open.get(topic) ?? { queue: new SharedQueue(sluice, topic), userCount: 0 }
    open.set(topic, entry)
    entry.userCount++
    return new SluiceBackend({
      queue: entry.queue,
      name,
      options,
      isWorker: withBlockingConnection,
      readsEvents: blocking,
      onClose() {
        if (--entry.userCount === 0) open.delete(topic)
      },
    })
  }
}
