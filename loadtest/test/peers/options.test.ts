import { expect, test } from '@jest/globals'
import { parsePeers, parseWorkloads } from '../../src/options.js'
import { PEER_NAMES } from '../../src/peers/system.js'
import { allWorkloads, runsOn } from '../../src/peers/workloads.js'

test('peers are chosen by name, and each is measured once', () => {
  expect(parsePeers('nats, rabbitmq,nats')).toEqual(['rabbitmq', 'nats'])
  expect(parsePeers('none')).toEqual([])
  for (const text of ['kafka', '', 'none,nats'])
    expect(() => parsePeers(text)).toThrow('The peers are rabbitmq, nats')
})

test('a single-node peer is measured together with a single Sluice process', () => {
  expect(parsePeers('pg-boss')).toEqual(['single', 'pg-boss'])
  expect(parsePeers('nats,rabbitmq,bullmq,bullmq-postgres,pg-boss')).toEqual(PEER_NAMES)
})

test('workloads are chosen by name', () => {
  expect(parseWorkloads('latency, publish-64').map(({ name }) => name)).toEqual(['publish-64', 'latency'])
  expect(() => parseWorkloads('workers,all')).toThrow(
    'Unknown workload "all". The workloads are publish-64-1kb,',
  )
})

test('the released workload names select 100 B messages, on every peer that supports them', () => {
  const workloads = parseWorkloads(
    'publish-1,publish-64,publish-2000,workers,workers-prefetch,workers-keyed,latency,latency-partitions',
  )
  expect(workloads.map(({ bytes }) => bytes)).toEqual(Array(8).fill(100))
  expect(workloads.filter((each) => !runsOn(each, 'bullmq')).map(({ name }) => name)).toEqual([
    'workers-keyed',
    'latency-partitions',
  ])
})

test('connection counts replace the two smaller publish workloads', () => {
  const publishes = allWorkloads([16, 16, 60]).filter(
    ({ kind, bytes }) => kind === 'publish' && bytes === 100,
  )
  expect(publishes.map(({ name }) => name)).toEqual(['publish-16', 'publish-60', 'publish-2000'])
})
