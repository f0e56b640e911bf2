/** Publishes to a topic that no case uses, in a thread that the cases' responses cannot delay. */
import { parentPort, workerData } from 'node:worker_threads'
import { HttpClient } from './http-client.js'

const GAP_MS = 40

const { url, key, topic } = workerData as Record<'url' | 'key' | 'topic', string>
const client = new HttpClient(url, key)
const inFlight = new Set<{ readonly startedMs: number }>()
let latenciesMs: number[] = []

// It does not wait for a response before the next request, so a stall counts for every publish that it delays.
setInterval(() => {
  const request = { startedMs: performance.now() }
  inFlight.add(request)
  const record = (ms: number): void => {
    if (inFlight.delete(request)) latenciesMs.push(ms)
  }
  client.send('publish', { topic, message: 'bystander' }).then(
    () => record(performance.now() - request.startedMs),
    () => record(Infinity),
  )
}, GAP_MS)

parentPort!.on('message', () => {
  const pendingMs = [...inFlight].map(({ startedMs }) => performance.now() - startedMs)
  parentPort!.postMessage([...latenciesMs, ...pendingMs])
  inFlight.clear()
  latenciesMs = []
})
