/** The counting process. It runs the workloads in a checkout's simulated cluster, and writes their counts to a file. */
import { writeFileSync } from 'node:fs'
import type * as client from '@sluice/client'
import type * as e2e from '@sluice/e2e'
import { delay } from '@sluice/foundation'
import { callgrindMeter } from './callgrind-meter.js'
import { inspectorMeter } from './inspector-meter.js'
import { IoMeter } from './io-meter.js'
import type { CountRequest, Round } from './protocol.js'
import { steadyDisks, steadyWorld } from './steady-world.js'
import { WORKLOADS } from './workloads.js'

/** Long enough for the previous workload's flushes and verification to end. */
const SETTLE_MS = 6000

const { rootUrl, workloads, isUnderCallgrind, resultsFile } = JSON.parse(process.argv[2]!) as CountRequest
const codeMeter = isUnderCallgrind ? callgrindMeter() : inspectorMeter(rootUrl)
const simulation = `${rootUrl}e2e/dist/simulation`
const { World } = (await import(`${simulation}/world/world.js`)) as { World: typeof e2e.World }
const { SimulatedCluster } = (await import(`${simulation}/simulated-cluster.js`)) as {
  SimulatedCluster: typeof e2e.SimulatedCluster
}
const { TrafficMeter } = (await import(`${simulation}/network/traffic-meter.js`)) as {
  TrafficMeter: typeof e2e.TrafficMeter
}
const { Sluice } = (await import(`${rootUrl}libs/client/dist/index.js`)) as typeof client

const result = await steadyWorld(World).run(async (world) => {
  const ioMeter = isUnderCallgrind ? undefined : new IoMeter(world, new TrafficMeter(world.network))
  const cluster = await SimulatedCluster.start(world)
  steadyDisks(cluster, (broker) => ioMeter?.countLogWrite(broker))
  const meter = ioMeter?.around(codeMeter) ?? codeMeter
  const rounds: Round[] = []
  for (const name of workloads) {
    await delay(SETTLE_MS)
    const { operations, round, close } = await WORKLOADS[name]({
      url: cluster.url,
      newClient: () => new Sluice(cluster.url),
    })
    await round()
    rounds.push({ name, operations, counts: await meter(round) })
    await close()
  }
  return rounds
})
writeFileSync(resultsFile, JSON.stringify(result))
process.exit()
