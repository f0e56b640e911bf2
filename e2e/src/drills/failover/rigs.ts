import type { ClusterProcess } from '../../harness/cluster.js'
import { LocalCluster } from '../../harness/local-cluster.js'
import { TrafficMeter } from '../../simulation/network/traffic-meter.js'
import { SupervisedCluster } from '../../simulation/supervised-cluster.js'
import { currentWorld } from '../../simulation/world/world.js'
import type { FailoverRig } from './run.js'

const SERIES = [
  [/^sluice_broker_call_duration_seconds_count\{.*call="(\w+)",outcome="(\w+)".*\} (\S+)$/gm, 'RPC'],
  [/^sluice_elections_total()()\S* (\S+)$/gm, 'elections'],
  [/^sluice_process_cpu_seconds_total()()\S* (\S+)$/gm, 'CPU seconds'],
] as const

/** Measures by the processes' metrics, which count only the most frequent RPCs. */
export async function realRig(): Promise<FailoverRig> {
  return {
    cluster: await LocalCluster.start(),
    async whilePaused({ pid }, action) {
      process.kill(pid, 'SIGSTOP')
      await action().finally(() => process.kill(pid, 'SIGCONT'))
    },
    async measure(processes, action) {
      const before = await readCounters(processes)
      await action()
      const after = await readCounters(processes)
      return new Map(after.entries().map(([kind, count]) => [kind, count - (before.get(kind) ?? 0)]))
    },
  }
}

/** Measures the frames that the brokers send and receive. An RPC is two frames. */
export async function simulatedRig(): Promise<FailoverRig> {
  const meter = new TrafficMeter(currentWorld().network)
  const cluster = await SupervisedCluster.start({ env: { SLUICE_LOG_LEVEL: 'warn' } })
  return {
    cluster,
    async whilePaused(broker, action) {
      cluster.service(broker).pause()
      await action().finally(() => cluster.service(broker).resume())
    },
    async measure(processes, action) {
      const traffic = await meter.during(action)
      const work = new Map<string, number>()
      for (const { name } of processes.filter(({ kind }) => kind === 'broker'))
        for (const [kind, { frames }] of traffic.get(name) ?? []) add(work, `${kind}, frames`, frames)
      return work
    },
  }
}

async function readCounters(processes: readonly ClusterProcess[]): Promise<Map<string, number>> {
  const counters = new Map<string, number>()
  for (const { kind, port } of processes.filter((one) => one.kind !== 'postgres')) {
    const page = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
    for (const [pattern, title] of SERIES)
      for (const [, call, outcome, value] of page.matchAll(pattern))
        add(counters, call === '' ? `${title}, ${kind}s` : `${title} ${call!}, ${outcome!}`, Number(value))
  }
  return counters
}

function add(counts: Map<string, number>, kind: string, count: number): void {
  counts.set(kind, (counts.get(kind) ?? 0) + count)
}
