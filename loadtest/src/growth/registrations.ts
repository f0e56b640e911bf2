import { Sluice } from '@sluice/client'
import { LocalCluster, repeat } from '@sluice/e2e'
import { residentMb } from '../storage/cluster.js'
import { compareRates, type GrowthOptions } from './run.js'

const IN_FLIGHT = 64
const MESSAGE = 'm'.repeat(1000)

/** Fills a cluster to its limit with permanent registrations, restarts it, and compares it with an empty cluster. */
export async function runRegistrations(count: number, options: GrowthOptions): Promise<void> {
  const { closers, say, signal } = options
  const start = async (): Promise<LocalCluster> => {
    // Producers are marked as dead during the fill, as they would be in an old cluster.
    const env = { SLUICE_CLUSTER_REGISTRATIONS_MAX: String(count), SLUICE_PRODUCER_DEAD_AFTER_MS: '5000' }
    const cluster = await LocalCluster.start({ env })
    closers.add('a cluster', () => cluster.destroy())
    return cluster
  }
  const full = await start()
  await repeat(count, IN_FLIGHT, () => {
    signal.throwIfAborted()
    return full.api.registerProducer('order-events')
  })
  await full.down()
  const stoppedAt = performance.now()
  await full.up()
  say(`${count} registrations: restarted in ${((performance.now() - stoppedAt) / 1000).toFixed(1)} s`)
  say(
    `  memory: ${full
      .processes()
      .map(({ name, pid }) => `${name} ${residentMb(pid)} MB`)
      .join(', ')}`,
  )
  const { body } = await full.api.post('/producer/register', { topic_name: 'order-events' })
  if (body['code'] !== 'REGISTRATION_LIMIT')
    throw new Error(`a registration past the limit returned ${JSON.stringify(body)}`)
  const empty = await start()
  const share = await compareRates([empty, full], (cluster) => publishRate(cluster, options.seconds), options)
  say(`  publish: ${share} of an empty cluster`)
}

async function publishRate({ port }: LocalCluster, seconds: number): Promise<number> {
  const sluice = new Sluice(`http://127.0.0.1:${port}`)
  const startedAt = performance.now()
  let published = 0
  try {
    await repeat(IN_FLIGHT, IN_FLIGHT, async () => {
      for (; performance.now() - startedAt < seconds * 1000; published++)
        await sluice.publish('orders', MESSAGE)
    })
    return published / (performance.now() - startedAt)
  } finally {
    await sluice.close()
  }
}
