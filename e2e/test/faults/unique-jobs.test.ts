import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { eventually } from '@sluice/foundation/testing'
import { sluice as runSluice } from '../../src/harness/command.js'
import { FAULT_SETTINGS } from '../../src/harness/fault-settings.js'
import { LocalCluster } from '../../src/index.js'
import { createUniqueTopic, KEYS, publishUniqueJobs, stateOf, TOPIC } from './unique-keys.js'

const WAIT_MS = 120_000

let cluster: LocalCluster
let sluice: Sluice
let url: string

beforeAll(async () => {
  cluster = await LocalCluster.start({ env: FAULT_SETTINGS })
  url = `http://127.0.0.1:${cluster.port}`
  sluice = new Sluice(url, { timeoutMs: WAIT_MS })
}, WAIT_MS)
afterAll(async () => {
  await sluice.close()
  await cluster.destroy()
})

const command = (...args: string[]) => runSluice([...args, '--url', url], cluster.dataDirectory)

test('keys stay taken and findable while their release fails over', async () => {
  await createUniqueTopic(sluice, command)
  const leader = await cluster.leaderOf(`${TOPIC}:scheduled.1`)
  const jobs = await publishUniqueJobs(sluice)
  await eventually(async () => expect(await stateOf(sluice, KEYS[0]!)).toBe('waiting'), WAIT_MS)
  cluster.kill(leader)
  await jobs.check(sluice, command)
}, 300_000)
