import { EventEmitter } from 'node:events'
import { noFlows, unsupported } from '../errors.js'

const USE_REMOVE = 'Remove the job, which frees its deduplication id.'

/** The methods of `IQueueBackend` for features that Sluice lacks. No job has children, so reading them finds none. */
export class UnsupportedMethods extends EventEmitter {
  forQueue(): never {
    throw noFlows('FlowProducer')
  }

  parseNodeKey(): never {
    throw noFlows('getFlow()')
  }

  addFlow(): Promise<never> {
    return Promise.reject(noFlows('FlowProducer'))
  }

  moveToWaitingChildren(): Promise<never> {
    return Promise.reject(noFlows('moveToWaitingChildren()'))
  }

  removeUnprocessedChildren(): Promise<never> {
    return Promise.reject(noFlows('removeUnprocessedChildren()'))
  }

  removeChildDependency(): Promise<never> {
    return Promise.reject(noFlows('removeChildDependency()'))
  }

  paginate(): Promise<never> {
    return Promise.reject(noFlows('getDependencies()'))
  }

  getDependencies(): Promise<never> {
    return Promise.reject(noFlows('getDependencies()'))
  }

  getDependencyCounts(_id: string, types: string[]): Promise<number[]> {
    return Promise.resolve(types.map(() => 0))
  }

  getProcessedChildrenValues(): Promise<Record<string, string>> {
    return Promise.resolve({})
  }

  getIgnoredChildrenFailures(): Promise<Record<string, string>> {
    return Promise.resolve({})
  }

  changePriority(): Promise<never> {
    return Promise.reject(
      unsupported('changePriority()', 'Remove the job, and add it with the new priority.'),
    )
  }

  removeDeduplicationKey(): Promise<never> {
    return Promise.reject(unsupported('removeDeduplicationKey()', USE_REMOVE))
  }

  deleteDeduplicationKey(): Promise<never> {
    return this.removeDeduplicationKey()
  }

  trimEvents(): Promise<never> {
    return Promise.reject(
      unsupported('trimEvents()', 'Change the retention of the topic whose name ends in ".bullmq-events".'),
    )
  }

  /** Workers reject the option `metrics`, and this is BullMQ's result without it. */
  getMetrics(): Promise<[string[], string[], number]> {
    return Promise.resolve([[], [], 0])
  }

  /** No queue has a global concurrency. */
  isMaxed(): Promise<boolean> {
    return Promise.resolve(false)
  }

  /** Like the next method, it returns the number of leftover Redis keys. */
  removeOrphanedJobs(): Promise<number> {
    return Promise.resolve(0)
  }

  removeDeprecatedPriorityKey(): Promise<number> {
    return Promise.resolve(0)
  }
}
