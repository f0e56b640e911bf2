/**
 * An application on the Node library of any build. It takes the arguments of `bullmq-traffic.ts`, and prints the same lines.
 */
import path from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import type * as Client from '@sluice/client'

const INTERVAL_MS = 100
const TOPIC = 'thumbnails'
/** The jobs take turns with these options. One with `maxDeliveries` fails its first attempt. */
const OPTIONS = [{}, { priority: 3 }, { delayMs: 200 }, { maxDeliveries: 2 }, { key: 'user' }] as const

const [root, url, prefix] = process.argv.slice(2) as [string, string, string?]
const library = pathToFileURL(path.join(root, 'libs/client/dist/index.js'))
const sluice = new ((await import(library.href)) as typeof Client).Sluice(url)
const stopping = new AbortController()
process.once('SIGTERM', () => stopping.abort())

const options = { concurrency: 4, retryDelayMs: 100, results: true, signal: stopping.signal }
const working = sluice.work(TOPIC, options, async (message) => {
  await sleep(INTERVAL_MS)
  if (message.maxDeliveries === 2 && message.deliveryCount === 1) message.nack()
  else console.log('ran', message.text)
})

for (let count = 0; prefix !== undefined && !stopping.signal.aborted; count++) {
  await sluice.publish(TOPIC, `${prefix}-${count}`, OPTIONS[count % OPTIONS.length])
  console.log('added', `${prefix}-${count}`)
  await sleep(INTERVAL_MS)
}
await working
await sluice.close()
