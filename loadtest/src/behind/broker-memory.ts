import { residentMb, type RunningCluster } from '../storage/cluster.js'

const SAMPLE_MS = 200

/** Runs a function, and returns its result with the peak resident memory of any broker during the run. */
export async function withBrokerMemory<T>(
  cluster: RunningCluster,
  run: () => Promise<T>,
): Promise<{ readonly result: T; readonly brokerMb: number }> {
  let brokerMb = 0
  const look = (): void => {
    for (const { pid } of cluster.brokers)
      try {
        brokerMb = Math.max(brokerMb, residentMb(pid))
      } catch {
        // The broker has exited. The failed requests will report that.
      }
  }
  look()
  const timer = setInterval(look, SAMPLE_MS)
  try {
    const result = await run()
    look()
    return { result, brokerMb }
  } finally {
    clearInterval(timer)
  }
}
