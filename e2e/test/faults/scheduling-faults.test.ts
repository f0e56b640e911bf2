import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { Sluice } from '@sluice/client'
import { eventually } from '@sluice/foundation/testing'
import { FAULT_SETTINGS } from '../../src/harness/fault-settings.js'
import { databaseUrl, inDatabase } from '../../src/harness/in-database.js'
import { LocalCluster } from '../../src/index.js'
import { connectToBrokers, moveReplicas } from '../operating/replica-mover.js'
import { leaveWaitingMessages } from './waiting-messages.js'

const WAIT_MS = 120_000

let cluster: LocalCluster
let sluice: Sluice

beforeAll(async () => {
  cluster = await LocalCluster.start({ env: FAULT_SETTINGS })
  sluice = new Sluice(`http://127.0.0.1:${cluster.port}`)
}, WAIT_MS)
afterAll(async () => {
  await sluice.close()
  await cluster.destroy()
})

test('waiting messages, schedules and source positions survive a move to another broker', async () => {
  const waiting = await leaveWaitingMessages(cluster, sluice, 'moved')
  const { id } = await cluster.leaderOf('moved:scheduled.1')
  const brokers = await connectToBrokers(cluster)
  const { state } = brokers.metadata
  for (const partition of [state.scheduleLog('moved')!, ...state.partitionsOf('moved')])
    await moveReplicas(brokers, partition, [(partition.replicas[0]! % 3) + 1])
  await eventually(
    () => expect(brokers.metadata.state.partitionsOf('moved')[0]!.move).toBeUndefined(),
    WAIT_MS,
  )
  await brokers.close()
  await eventually(async () => {
    const { rows } = await inDatabase(databaseUrl(cluster, id), (client) =>
      client.query("SELECT FROM schedule_indexes WHERE topic = 'moved'"),
    )
    expect(rows).toEqual([])
  }, WAIT_MS)
  await waiting.checkList()
  await waiting.checkUse()
}, 300_000)
