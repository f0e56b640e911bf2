import { randomBytes } from 'node:crypto'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { httpListCases } from '../../src/workload/lists/list-cases.js'
import { ListTarget } from '../../src/workload/lists/list-target.js'
import { LocalCluster } from '../../src/harness/local-cluster.js'

/** The outcomes that a starved machine can cause for any request. */
const TRANSIENT = ['TIMEOUT', 'CONNECTION_LOST', 'MANAGER_UNAVAILABLE', 'use-http']

let cluster: LocalCluster
let target: ListTarget

beforeAll(async () => {
  const key = randomBytes(32).toString('hex')
  cluster = await LocalCluster.start({ single: true, brokers: 1, env: { SLUICE_ADMIN_KEY: key } })
  target = new ListTarget(`http://127.0.0.1:${cluster.port}`, key)
})

afterAll(async () => {
  await target.close()
  await cluster.destroy()
})

test.each([...httpListCases()])('$name end with $outcome', async ({ prepare, outcome, responseBytesMax }) => {
  const result = await eventually(async () => {
    const send = await prepare(target)
    const attempt = await send()
    expect(TRANSIENT).not.toContain(attempt.outcome)
    return attempt
  }, 60_000)
  expect(result.outcome).toBe(outcome)
  expect(result.responseBytes).toBeLessThanOrEqual(responseBytesMax)
})
