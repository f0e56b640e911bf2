import type { RunningManager as StartedManager } from '@sluice/broker-client'
import { type TestCluster, runManager, type RunningManager } from '@sluice/broker/testing'
import { startWriteManager } from '../src/app.js'
import { readWriteManagerConfig } from '../src/config.js'

export interface Running extends RunningManager<StartedManager> {
  /** A producer's id, registered for the topic. */
  register(topic: string): Promise<number>
}

/** A write manager in front of a test cluster, ready to serve. */
export async function runWriteManager(
  env: Record<string, string> = {},
  shared?: TestCluster,
): Promise<Running> {
  const running = await runManager(
    (found, dependencies) =>
      startWriteManager(readWriteManagerConfig({ WRITE_MANAGER_PORT: '0', ...found, ...env }), dependencies),
    shared,
  )
  return {
    ...running,
    register: async (topic) =>
      Number((await running.call('POST', '/producer/register', { topic_name: topic })).body['producer_id']),
  }
}
