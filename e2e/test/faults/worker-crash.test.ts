import { spawn } from 'node:child_process'
import { once } from 'node:events'
import path from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { eventually } from '@sluice/foundation/testing'
import { LocalCluster } from '../../src/harness/local-cluster.js'
import { ROOT } from '../packaging/documented-code.js'

let cluster: LocalCluster
let url: string
let sluice: Sluice
beforeAll(async () => {
  cluster = await LocalCluster.start({ single: true, brokers: 1 })
  url = `http://127.0.0.1:${cluster.port}`
  sluice = new Sluice(url)
}, 120_000)
afterAll(async () => {
  await sluice.close({ timeoutMs: 0 })
  await cluster.destroy()
})

test('messages that crash their worker take no others to the dead-letter topic', async () => {
  await sluice.createTopic('crash', { partitions: 2 })
  await sluice.createTopic('crash.dead', { partitions: 1 })
  await sluice.publishAll(
    'crash',
    Array.from({ length: 24 }, (_, value) => ({ value, key: `key-${value % 5}` })),
  )
  const program = `
    import { Sluice } from '${pathToFileURL(path.join(ROOT, 'libs/client/dist/index.js')).href}'
    const options = { group: 'crash', concurrency: 8, maxDeliveries: 2, leaseMs: 1000 }
    await new Sluice('${url}').work('crash', options, async ({ text }) => {
      if (text === '3') process.kill(process.pid, 'SIGKILL')
      await new Promise((resolve) => setTimeout(resolve, 20))
    })`
  const done = eventually(async () => {
    expect(await cluster.api.must('GET', '/groups/crash')).toMatchObject({ topics: [{ lag: 0 }] })
    return 'drained'
  }, 60_000)
  for (let outcome: unknown; outcome !== 'drained';) {
    const worker = spawn(process.execPath, ['--input-type=module', '-e', program], { stdio: 'inherit' })
    outcome = await Promise.race([once(worker, 'exit'), done]).finally(() => worker.kill('SIGKILL'))
  }
  const dead: string[] = []
  for await (const { text } of sluice.subscribe('crash.dead', { follow: false })) dead.push(text)
  expect(dead).toEqual(['3'])
}, 120_000)
