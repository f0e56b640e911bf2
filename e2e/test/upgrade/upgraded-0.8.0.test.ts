import { expect } from '@jest/globals'
import type { Published, Sluice } from '@sluice/client'
import { eventually } from '@sluice/foundation/testing'
import { describeUpgrade, HOUR_MS, type Scenario, WAIT_MS } from './upgrade-suite.js'

const DAY_MS = 24 * HOUR_MS
const WITH_BASE = /^ticket:\d{15}\./
const STEPS = ['moved before', 'cancelled before', 'moved', 'cancelled', 'released'] as const

interface DelayedJob {
  readonly step: (typeof STEPS)[number]
  readonly id: string
  readonly kind: { readonly scheduleId?: string; readonly dedupKey?: string }
}

const delayedJobs: Scenario = async ({ sluice: old }) => {
  const topic = 'reminders'
  const oldJobs: DelayedJob[] = []
  await old.queue(topic).create()
  for (const step of STEPS)
    for (const kind of [{}, { scheduleId: `named ${step}` }, { dedupKey: `keyed ${step}` }]) {
      const job = old.job(await old.publish(topic, step, { ...kind, delayMs: DAY_MS }))
      if (step === 'moved before') await job.reschedule({ delayMs: 2 * DAY_MS })
      if (step === 'cancelled before') await job.cancel()
      oldJobs.push({ step, id: job.id, kind })
    }

  return async ({ sluice }) => {
    const fresh = sluice.job(await sluice.publish(topic, 'new', { delayMs: 0, dedupKey: 'new' }))
    expect(fresh.id).toMatch(WITH_BASE)
    const running = [fresh]
    for (const { step, id, kind } of oldJobs) {
      const job = sluice.job({ topic, id })
      expect(id).not.toMatch(WITH_BASE)
      if (step === 'moved') await job.reschedule({ delayMs: 2 * DAY_MS })
      if (step === 'cancelled') await job.cancel()
      const state = step.startsWith('cancelled') ? 'cancelled' : 'delayed'
      expect([await job.status(), (await job.data()).text]).toMatchObject([{ id, state }, step])
      if (state === 'cancelled') continue
      const again = 'dedupKey' in kind ? sluice.job(await sluice.publish(topic, 'again', kind)) : job
      expect(again.id).toBe(id)
      await job.promote()
      running.push(job)
    }
    const worker = sluice.work(topic, { results: true }, ({ receiptId }) => receiptId)
    expect(await Promise.all(running.map((job) => job.result()))).toEqual(running.map(({ id }) => id))
    await worker.close()
  }
}

const discards: Scenario = async ({ cluster, sluice: old }) => {
  const states = Array.from({ length: 160 }, (_, i): string => (i % 2 === 0 ? 'completed' : 'failed'))
  await old.createTopic('bills', { partitions: 1 })
  await old.queue('bills').create({ maxDeliveries: 1 })
  const jobs: readonly Published[] = await Promise.all(states.map((state) => old.publish('bills', state)))
  const keepsStates = (sluice: Sluice) =>
    eventually(async () => {
      const statuses = await Promise.all(jobs.map((job) => sluice.job(job).status()))
      expect(statuses.map(({ state }) => state)).toEqual(states)
    }, WAIT_MS)
  const discard = async (sluice: Sluice, offset: number): Promise<void> => {
    expect(await sluice.job(jobs[offset]!).discard()).toMatchObject({ discarded: true })
    states[offset] = 'unknown'
  }
  const storesBitmaps = (condition: string, bitmaps: readonly string[]) =>
    eventually(async () => {
      const query = `SELECT outcomes FROM job_outcomes JOIN partitions USING (group_id)
        WHERE topic = 'bills' AND ${condition} ORDER BY first_offset`
      expect(await cluster.query(1, query)).toEqual(bitmaps.map((outcomes) => ({ outcomes })))
    }, WAIT_MS)

  await old.job(jobs[4]!).cancel()
  states[4] = 'cancelled'
  const worker = old.work('bills', { concurrency: 50 }, (message) => {
    if (message.text === 'failed') message.nack()
  })
  await keepsStates(old)
  await worker.close()
  for (const offset of [1, 3]) await discard(old, offset)
  await storesBitmaps('true', ['16'])

  return async ({ sluice, restart }) => {
    await keepsStates(sluice)
    for (let offset = 5; offset < jobs.length; offset += 2) await discard(sluice, offset)
    await storesBitmaps('discarded < 0', ['16', '0', '0', '0', '0'])
    await restart()
    await keepsStates(sluice)
  }
}

/** Sets the cluster's default retention, and so must be the last scenario. */
const queueRetention: Scenario = async ({ sluice: old }) => {
  const groups = ['billing', 'mail']
  const hasFailed = (sluice: Sluice, counts: readonly number[]) =>
    eventually(async () => {
      const all = await Promise.all(groups.map((group) => sluice.queue('orders', { group }).countJobs()))
      expect(all.map(({ failed }) => failed.count)).toEqual(counts)
    }, WAIT_MS)
  await old.request('PATCH', '/settings', { default_retention: { retention_ms: HOUR_MS } })
  const oldBilling = old.queue('orders', { group: 'billing' })
  await oldBilling.create({ retentionAckedMs: 30 * DAY_MS, deadLetterRetentionMs: 30 * DAY_MS })
  for (const topic of ['orders', 'published']) await old.publish(topic, 'job')
  const workers = groups.map((group) =>
    old.work(
      { orders: 2, [`${group}-later`]: 1 },
      { group, maxDeliveries: 1, onError: () => undefined },
      () => Promise.reject(new Error('failed')),
    ),
  )
  await hasFailed(old, [1, 1])
  await Promise.all(workers.map((worker) => worker.close()))
  await oldBilling.pause()

  return async ({ sluice }) => {
    const billing = sluice.queue('orders', { group: 'billing' })
    expect(await billing.isPaused()).toBe(true)
    await sluice.queue('published').create({ retentionAckedMs: HOUR_MS })
    expect(await sluice.describeTopic('published')).toMatchObject({
      retentionMs: null,
      retentionAckedMs: HOUR_MS,
    })
    // The period that 0.8.0 has written is the dead-letter topic's own, so it protects the failed jobs of both groups.
    await sluice.alterTopic('orders.dead', { retentionMs: null })
    await sluice
      .queue('orders', { group: 'mail' })
      .create({ retentionAckedMs: HOUR_MS, deadLetterRetentionMs: 1 })
    await billing.create({ deadLetterRetentionMs: 30 * DAY_MS })
    await hasFailed(sluice, [1, 0])
    expect(await sluice.describeTopic('orders')).toMatchObject({ retentionAckedMs: 30 * DAY_MS })
    expect(await sluice.describeTopic('orders.dead')).toMatchObject({ retentionMs: 30 * DAY_MS })
  }
}

describeUpgrade(
  '0.8.0',
  {},
  {
    'its delayed jobs keep their ids through moves, cancellations and releases': delayedJobs,
    'its discards and cancellations stay, and a further discard changes no other job': discards,
    'a queue removes its default retention, and deletes only its own failed jobs': queueRetention,
  },
)
