import { cp, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { readIdentity } from '../../src/node/node-identity.js'
import { type Member, submit, TcpCluster } from './tcp-cluster.js'

let cluster: TcpCluster

const kindsOf = ({ events }: Member): string[] => events.map(({ kind }) => kind)

beforeEach(async () => {
  cluster = await TcpCluster.make(3)
})

afterEach(() => cluster.close())

test('a node on an old copy of its directory withholds its vote, also after a restart, until it has recovered', async () => {
  const [first, second, third] = (await cluster.startAll()) as [Member, Member, Member]
  const directory = cluster.directory(2)
  await cluster.stop(third)
  await cp(directory, `${directory}.copy`, { recursive: true })
  const later = await cluster.start(2)
  await cluster.stop(first)
  await submit(second, 'a')
  await cluster.stop(later)
  await cluster.stop(second)
  await rm(directory, { recursive: true })
  await cp(`${directory}.copy`, directory, { recursive: true })

  await cluster.start(1)
  const reverted = await cluster.start(2)
  await eventually(async () => expect((await readIdentity(directory)).participation).toBe('recovering'))
  expect(kindsOf(reverted)).toContain('rolled-back')
  await cluster.stop(reverted)
  const restarted = await cluster.start(2)
  await eventually(() => expect(restarted.node.waitsFor).toEqual([cluster.addresses[0]]))

  await cluster.start(0)
  await restarted.group.ready
  expect([restarted.machine.texts, restarted.node.mayHaveLost]).toEqual([['a'], false])
  expect(kindsOf(restarted)).not.toContain('rolled-back')
})

test('a corrupt file of marks is reported and ignored', async () => {
  const members = await cluster.startAll()
  await cluster.stop(members[2]!)
  const mark = { node: members[2]!.node.names.id, directory: 0, epoch: 99, run: 1, position: 1 }
  await writeFile(
    join(cluster.directory(2), 'marks.json'),
    JSON.stringify({ format: 1, marks: [mark], crc: 1 }),
  )
  const restarted = await cluster.start(2)
  await restarted.group.ready
  expect(kindsOf(restarted)).toContain('marks-failed')
  expect(kindsOf(restarted)).not.toContain('rolled-back')
})
