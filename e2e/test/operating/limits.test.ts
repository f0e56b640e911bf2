import { readFile } from 'node:fs/promises'
import { afterAll, beforeAll, expect, test } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import { sluice } from '../../src/harness/command.js'
import { LocalCluster } from '../../src/index.js'
import { repeat } from '../../src/harness/repeat.js'

const ADMIN_KEY = 'k'.repeat(40)
const ADMIN = { authorization: `Bearer ${ADMIN_KEY}` }
/** One more than a page of `sluice key list`. */
const KEYS_MAX = 1001
const SUCCESS = { status: 'success' }

let cluster: LocalCluster

beforeAll(async () => {
  cluster = await LocalCluster.start({
    single: true,
    brokers: 1,
    env: {
      SLUICE_ADMIN_KEY: ADMIN_KEY,
      SLUICE_CLUSTER_PARTITIONS_MAX: '5',
      SLUICE_CLUSTER_GROUPS_MAX: '3',
      SLUICE_CLUSTER_ACCESS_KEYS_MAX: String(KEYS_MAX),
    },
  })
  await send('POST', '/topics', { topic: 'orders' })
})

afterAll(() => cluster.destroy())

async function send(method: string, path: string, body?: object): Promise<Record<string, unknown>> {
  return (await cluster.api.raw(method, path, body && JSON.stringify(body), ADMIN)).body
}

async function pagesOf(path: string, field: string): Promise<readonly unknown[]> {
  const pages: unknown[] = []
  for (let after = ''; ;) {
    const page = await send('GET', `${path}?limit=2${after}`)
    pages.push(page[field])
    if (typeof page['next_after'] !== 'string') return pages
    after = `&after=${page['next_after']}`
  }
}

async function metricsOf(name: string): Promise<Readonly<Record<string, number>>> {
  const response = await fetch(`http://127.0.0.1:${cluster.process('broker').port}/metrics`, {
    headers: ADMIN,
  })
  const series = (await response.text()).matchAll(new RegExp(`^${name}\\{limit="(\\w+)".*\\} (\\d+)$`, 'gm'))
  return Object.fromEntries(Array.from(series, ([, limit, value]) => [limit!, Number(value)]))
}

test('at the partition limit, a new topic is rejected until another is deleted', async () => {
  for (const topic of ['p', 'q']) await send('POST', '/topics', { topic, partitions: 2 })
  for (const path of ['/topics', '/producer/register'])
    expect(await send('POST', path, { topic: 'r' })).toMatchObject({
      code: 'PARTITION_LIMIT',
      message: expect.stringContaining('SLUICE_CLUSTER_PARTITIONS_MAX'),
    })
  await eventually(async () => expect(await metricsOf('sluice_limit_used')).toMatchObject({ partitions: 5 }))
  expect(await metricsOf('sluice_limit_max')).toMatchObject({ partitions: 5 })
  await eventually(
    async () =>
      expect((await send('GET', '/overview'))['problems']).toContainEqual(
        expect.objectContaining({ kind: 'limit_usage' }),
      ),
    30_000,
  )
  await send('DELETE', '/topics/p')
  expect(await send('POST', '/topics', { topic: 'r' })).toMatchObject(SUCCESS)
  expect(await pagesOf('/topics', 'topics')).toEqual([['orders', 'q'], ['r']])
  expect(await send('GET', '/topics?unknown=1')).toMatchObject({ code: 'INVALID_REQUEST', field: 'unknown' })
  expect(await send('GET', '/topics?limit=0')).toMatchObject({ code: 'INVALID_REQUEST', field: 'limit' })
})

test('at the group limit, members still join, and a rejected group leaves no registration', async () => {
  const join = (group: string) => send('POST', '/consumer/register', { topic: 'orders', group, ack: 'auto' })
  for (const group of ['a', 'b', 'c', 'a']) expect(await join(group)).toMatchObject(SUCCESS)
  expect(await join('d')).toMatchObject({ code: 'GROUP_LIMIT' })
  expect(await pagesOf('/groups', 'groups')).toMatchObject([
    [{ group: 'a' }, { group: 'b' }],
    [{ group: 'c' }],
  ])
  await eventually(async () =>
    expect((await send('GET', '/health-checks?type=consumer'))['health_checks']).toHaveLength(3),
  )
})

test('access keys are limited, and the CLI lists all their pages', async () => {
  const create = () => send('POST', '/access-keys', { scopes: ['view'] })
  await repeat(KEYS_MAX + 50, 64, create)
  expect(await create()).toMatchObject({ code: 'ACCESS_KEY_LIMIT' })
  const { output } = await sluice(
    ['key', 'list', '--url', `http://127.0.0.1:${cluster.port}`],
    cluster.dataDirectory,
    { SLUICE_KEY: ADMIN_KEY },
  )
  expect(output.match(/ never/g)).toHaveLength(KEYS_MAX)
})

test('the sources of a partition are measured and listed in pages', async () => {
  const topic = 'orders'
  const { producer_id } = await send('POST', '/producer/register', { topic })
  for (const id of ['c', 'a', 'b'])
    expect(
      await send('POST', '/producer/produce', {
        topic,
        producer_id,
        messages: ['m'],
        source: { id, position: 1, token: 't' },
      }),
    ).toMatchObject(SUCCESS)
  await eventually(async () =>
    expect(await metricsOf('sluice_limit_used')).toMatchObject({ sources_per_partition: 3 }),
  )
  expect(await pagesOf('/topics/orders/sources', 'sources')).toMatchObject([
    [{ id: 'a' }, { id: 'b' }],
    [{ id: 'c' }],
  ])
})

test('the members of the largest group are measured', async () => {
  const topic = 'orders'
  const { consumer_id } = await send('POST', '/consumer/register', { topic, ack: 'each', order: 'partition' })
  for (const member of ['a', 'b']) await send('POST', '/consumer/consume', { topic, consumer_id, member })
  await eventually(async () =>
    expect(await metricsOf('sluice_limit_used')).toMatchObject({ members_per_group: 2 }),
  )
})

test('the broker exports exactly the limits that the reference names', async () => {
  const page = await readFile(new URL('../../../docs/reference/limits.md', import.meta.url), 'utf8')
  const names = new Set(Array.from(page.matchAll(/limit="(\w+)"/g), ([, name]) => name))
  expect(new Set(Object.keys(await metricsOf('sluice_limit_max')))).toEqual(names)
})
