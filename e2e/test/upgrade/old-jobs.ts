import { expect } from '@jest/globals'
import { eventually } from '@sluice/foundation/testing'
import type { MixedCluster } from '../../src/harness/mixed/mixed-cluster.js'

const WAIT_MS = 60_000
const topic = 'reports'
const JOBS = ['completed', 'failed', 'waiting', 'cancelled']

/** Has version 0.5.0 or later store a result, a failure, and a cancellation after the group's cursor. Returns their check. */
export async function leaveJobs(cluster: MixedCluster): Promise<() => Promise<void>> {
  const { api } = cluster
  await api.must('POST', '/topics', { topic, partitions: 1 })
  const producer_id = await api.registerProducer(topic)
  const paths: string[] = []
  for (const [offset, message] of JOBS.entries()) {
    await api.must('POST', '/producer/produce', { producer_id, topic, message, timestamp: 1000 })
    paths.push(`/topics/${topic}/jobs/${topic}.1:${offset}:1000`)
  }
  const terms = { topic, group: 'workers', ack: 'each', deliveries_max: 1 }
  const { consumer_id } = await api.must('POST', '/consumer/register', terms)
  const send = (route: string, body: object) =>
    api.must('POST', `/consumer/${route}`, { consumer_id, topic, ...body })
  const next = async () => (await send('consume', { wait_ms: 20_000 }))['ack_id'] as string
  const available = async () =>
    ((await send('consume', { max_messages: 9 }))['messages'] as { message: string }[]).map(
      ({ message }) => message,
    )
  const first = await next()
  await send('ack', { ack_ids: [first], results: { [first]: { pages: 7 } } })
  await send('nack', { ack_ids: [await next()], error: 'out of paper' })
  await api.must('POST', `${paths[3]!}/cancel`)

  const keepsOutcomes = () =>
    eventually(async () => {
      const responses = await Promise.all(paths.map((path) => api.must('GET', path)))
      expect(responses.map(({ job }) => job)).toMatchObject([
        { state: 'completed', result: { pages: 7 } },
        { state: 'failed', error: 'out of paper' },
        { state: 'waiting' },
        { state: 'cancelled' },
      ])
    }, WAIT_MS)
  const showsInSql = () =>
    eventually(async () => {
      for (const id of [1, 2, 3]) {
        expect(await cluster.query(id, 'SELECT 1 FROM outcome_chunks')).not.toEqual([])
        expect(await cluster.query(id, 'SELECT state FROM finished_jobs ORDER BY 1')).toEqual(
          ['cancelled', 'completed', 'failed'].map((state) => ({ state })),
        )
      }
    }, WAIT_MS)
  await keepsOutcomes()
  return async () => {
    await showsInSql()
    await keepsOutcomes()
    expect(await api.must('POST', `${paths[1]!}/retry`)).toMatchObject({ retried: true })
    expect(await available()).toEqual(['failed', 'waiting'])
    await send('seek', { to: 'earliest' })
    expect(await available()).toEqual(JOBS.slice(0, 3))
  }
}

/** Has version 0.7.0 or later store delayed and outbox jobs. Returns a check of their receipt ids. */
export async function leaveTicketedJobs(
  { api }: MixedCluster,
  featureLevel: number,
): Promise<() => Promise<void>> {
  const name = 'reminders'
  const ticket = '0f8fad5b-d9cb-469f-a165-70867728950e'
  const delay_ms = 3_600_000
  const pathOf = (id: string) => `/topics/${name}/jobs/${encodeURIComponent(id)}`
  await api.must('POST', '/topics', { topic: name, partitions: 1 })
  const producer_id = await api.registerProducer(name)
  const produce = (body: object) =>
    api.must('POST', '/producer/produce', { producer_id, topic: name, ...body })
  const { job_id } = await produce({ message: 'delayed', delay_ms, schedule_id: 'a' })
  const messages = [
    { message: 'outbox', ticket, dedup_key: 'b' },
    { message: 'delayed outbox', ticket, dedup_key: 'c', delay_ms },
  ]
  await produce({ source: { id: 'outbox', position: 1 }, messages })
  const delayedIds = [job_id as string, `ticket:${ticket}:c`]
  // A job that reached its topic before level 9 is delivered with only its position.
  const receiptIds = [featureLevel < 9 ? undefined : `ticket:${ticket}:b`, ...delayedIds]

  return async () => {
    const { consumer_id } = await api.must('POST', '/consumer/register', {
      topic: name,
      group: 'workers',
      ack: 'each',
    })
    for (const [i, message] of ['outbox', 'delayed', 'delayed outbox'].entries()) {
      const delayedId = delayedIds[i - 1]
      if (delayedId !== undefined) await api.must('POST', `${pathOf(delayedId)}/promote`)
      const delivery = await api.must('POST', '/consumer/consume', {
        consumer_id,
        topic: name,
        wait_ms: 20_000,
      })
      expect([delivery['message'], delivery['receipt_id']]).toEqual([message, receiptIds[i]])
      const { job } = await api.must('GET', pathOf(delayedId ?? (delivery['job_id'] as string)))
      expect(job).toMatchObject({ job_id: delivery['job_id'], state: 'active' })
      await api.must('POST', '/consumer/ack', { consumer_id, topic: name, ack_ids: [delivery['ack_id']] })
    }
  }
}
