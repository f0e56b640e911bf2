import { describe, expect, test } from '@jest/globals'
import type { ScheduleInfo, ScheduleOptions } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { sluice as runSluice } from '../command.js'
import { cluster, connect, sluice, useCluster } from '../fixture.js'

const ADMIN_KEY = 'the-admin-key-of-the-tests-of-schedules'
const HOUR = 3_600_000
const BYTES = Buffer.from([0, 255, 10])
const FULL = {
  cron: '0 3 * * *',
  timeZone: 'Asia/Kolkata',
  startAt: Date.UTC(2100, 0),
  endAt: Date.UTC(2101, 0),
  limit: 9,
  expiresInMs: 5000,
  missed: 'none',
  overlap: 'skip',
  group: 'mail',
  key: Buffer.from([254]),
  headers: { name: 'report', b: 'é', 1: '' },
  value: BYTES,
} as const

useCluster({ brokers: 1, env: { SLUICE_ADMIN_KEY: ADMIN_KEY } })

const set = (id: string, options: ScheduleOptions, value?: unknown) =>
  sluice.schedule('t', id, options, value)
const read = async (id: string) => (await sluice.schedules('t', { id }))[0]!
const viaJson = (info: ScheduleInfo) => JSON.parse(JSON.stringify(info)) as ScheduleInfo
const command = (words: string, key = ADMIN_KEY) =>
  runSluice(['schedule', ...words.split(' ')], cluster, { SLUICE_KEY: key })
const keyFor = async (scope: string) =>
  (await sluice.request('POST', '/access-keys', { scopes: [scope] }))['key'] as string

describe('a listed schedule', () => {
  test.each<[string, ScheduleOptions]>([
    ['every option', FULL],
    ['no message', { cron: '@yearly' }],
    ['text', { every: HOUR, value: '\uFEFF{"a": 1.0}', key: '', headers: {} }],
    ['a tombstone', { cron: '@yearly', value: '', key: 'k', tombstone: true }],
  ])('with %s is unchanged when it is set again, also after it was stored as JSON', async (id, options) => {
    await set(id, options)
    const listed = await read(id)
    expect(listed).toMatchObject({ value: '', ...options })
    const results = [
      await set(id, listed),
      await set(id, listed, listed.value),
      await set(id, viaJson(listed)),
    ]
    expect(results.map(({ changed }) => changed)).toEqual([false, false, false])
    expect(await read(id)).toEqual(listed)
  })

  test('is not changed by an option that would be ignored', async () => {
    await set('guarded', { every: HOUR }, 'report')
    const listed = await read('guarded')
    await expect(set('guarded', { ...listed, state: 'paused' } as ScheduleInfo)).rejects.toThrow(
      'pauseSchedule()',
    )
    await expect(set('guarded', { every: HOUR, data: 'other' } as ScheduleOptions)).rejects.toThrow('"data"')
    expect(await read('guarded')).toEqual(listed)
  })

  test('can be set again through a typed topic, which validates its value', async () => {
    const validate = (value: unknown) =>
      Array.isArray(value) ? { value } : { issues: [{ message: 'no list' }] }
    const lists = sluice.topic('t', { '~standard': { version: 1, vendor: 'test', validate } })
    await set('typed', { every: HOUR }, '[1.0]')
    await lists.schedule('typed', { ...(await read('typed')), every: 2 * HOUR })
    const listed = await read('typed')
    expect(listed).toMatchObject({ every: 2 * HOUR, value: '[1.0]' })
    await expect(lists.schedule('typed', { ...listed, value: '1' })).rejects.toThrow('no list')
  })

  test('keeps everything else when its time changes, including its pause and its count', async () => {
    await set('moved', { ...FULL, cron: '* * * * * *', startAt: undefined })
    await delay(2500)
    await sluice.pauseSchedule('t', 'moved')
    await delay(1000)
    const listed = await read('moved')
    expect(listed.tickCount).toBeGreaterThan(0)
    const cron = '0 4 * * *'
    expect(await set('moved', { ...viaJson(listed), cron })).toMatchObject({ changed: true, state: 'paused' })
    expect(await read('moved')).toEqual({ ...listed, cron, listedAs: { cron, state: 'paused' } })
  })

  test('takes whichever of cron and every has changed, and rejects a change of both', async () => {
    await set('timing', { every: HOUR }, { n: 1 })
    for (const [change, cron] of [
      [{ every: 2 * HOUR }, '@every 2h'],
      [{ cron: '@every 3h' }, '@every 3h'],
      [{ cron: '@yearly' }, '@yearly'],
      [{ every: HOUR }, '@every 1h'],
    ] as const) {
      await set('timing', { ...(await read('timing')), ...change })
      expect(await read('timing')).toMatchObject({ cron, value: '{"n":1}' })
    }
    await expect(set('timing', { ...(await read('timing')), cron: '@daily', every: 5000 })).rejects.toThrow(
      'contradicts',
    )
  })

  test('is selected by its whole id', async () => {
    for (const id of ['tenant/1', 'tenant/10']) await set(id, { every: HOUR }, id)
    expect(await sluice.schedules('t', { id: 'tenant/1' })).toMatchObject([{ value: 'tenant/1' }])
    expect(await sluice.schedules('t', { id: 'tenant' })).toEqual([])
  })
})

test('a key that may only publish changes a schedule, and keeps its message', async () => {
  const message = { key: 'ada', headers: { a: 'b' }, value: 'report' }
  await sluice.schedule('private', 'other', { cron: '@yearly', ...message })
  const key = await keyFor('publish:private')
  expect(await command('set private other --every 1h', key)).toMatchObject({ code: 0 })
  expect(await connect({ key }).schedules('private')).toMatchObject([{ every: 3_600_000, ...message }])
})

describe('sluice schedule', () => {
  test('set keeps the fields that it omits, and says so', async () => {
    await set('kept', FULL)
    const { output } = await command('set t kept --cron @weekly --header b=x=y --header c=')
    expect(output).toContain('kept from the existing schedule: value, key, headers, time-zone, start-at')
    const changes = { cron: '@weekly', headers: { ...FULL.headers, b: 'x=y', c: '' } }
    expect(await read('kept')).toMatchObject({ ...FULL, ...changes })
    await command('set t kept text')
    expect(await read('kept')).toMatchObject({ ...FULL, ...changes, value: 'text' })

    await set('null', { every: HOUR, key: 'k', tombstone: true })
    await command('set t null --limit 3')
    expect(await read('null')).toMatchObject({ every: HOUR, limit: 3, tombstone: true })
    await command('set t null text')
    expect(await read('null')).not.toHaveProperty('tombstone')
  })

  test('set removes a field with --clear, with --replace, or with a flag that excludes it', async () => {
    await set('cleared', FULL)
    await command('set t cleared --clear value --clear limit --clear headers --header c=d')
    const cleared = await read('cleared')
    expect([cleared.value, cleared.limit, cleared.headers, cleared.key]).toEqual([
      '',
      undefined,
      { c: 'd' },
      FULL.key,
    ])
    expect((await command('set t cleared --every 1h30m --overlap allow')).output).toContain(
      'exclude it: time-zone, group',
    )
    expect(await read('cleared')).toMatchObject({ every: 1.5 * HOUR, timeZone: 'UTC', key: FULL.key })
    await command('set t cleared --cron @yearly --replace')
    expect(await set('cleared', { cron: '@yearly' })).toMatchObject({ changed: false })
  })

  test.each([
    { bounds: 'limit', options: { limit: 1, endAt: FULL.endAt }, kept: { endAt: FULL.endAt } },
    { bounds: 'end-at', options: { limit: 1000 }, endsInMs: 1500, kept: { limit: 1000 } },
    { bounds: 'end-at, limit', options: { limit: 1 }, endsInMs: 1500, kept: {} },
  ])(
    'set continues a finished schedule without the $bounds that it reached',
    async ({ bounds, options, endsInMs, kept }) => {
      const id = bounds.replace(', ', '+')
      await set(
        id,
        { every: 1000, key: 'k', ...options, ...(endsInMs && { endAt: Date.now() + endsInMs }) },
        'a',
      )
      await delay(3000)
      expect((await command(`set t ${id} b`)).output).toContain('is finished')
      expect((await command(`set t ${id} --every 1h`)).output).toContain(`had reached it: ${bounds}\n`)
      const { state, key, value, limit, endAt } = await read(id)
      expect({ state, key, value, limit, endAt }).toEqual({ state: 'active', key: 'k', value: 'b', ...kept })
    },
  )

  test('set continues a schedule that finished before its end, unless it repeats the end', async () => {
    await set('early', { cron: '@yearly', startAt: Date.UTC(2100, 1), endAt: Date.UTC(2100, 2) })
    expect((await command('set t early --cron @yearly --end-at 2100-03-01')).output).toContain('is finished')
    await command('set t early --cron @yearly')
    expect(await read('early')).toMatchObject({ state: 'active', nextRunAt: Date.UTC(2101, 0) })
  })

  test('set with every field prints only the next tick, and needs the times of a new schedule', async () => {
    for (const value of ['a', 'b'])
      expect(
        (await command(`set new s ${value} --every 1d --time-zone Etc/UTC --key k --header a=b`)).output,
      ).toMatch(/^The next tick of s is at \S+\n$/)
    expect(await command('set new typo text')).toMatchObject({
      code: 1,
      output: expect.stringContaining('needs --cron or --every'),
    })
  })

  test('show prints the whole value, the key and the headers', async () => {
    const value = `${'x'.repeat(99)}\u001B`
    await set('shown', { ...FULL, value })
    expect((await command('show t shown')).output.replaceAll(/ +/g, ' ')).toContain(
      `key (base64) /g==\nheader 1=\nheader name=report\nheader b=é\nvalue ${'x'.repeat(99)}\\u001b\n`,
    )
    expect(JSON.parse((await command('show t shown --json')).output)).toMatchObject({ message: value })
    expect(await command('show t missing')).toMatchObject({ code: 1 })
  })
})

test('an interval is stored in one form, whatever its units and its name for UTC', async () => {
  await set('utc', { every: 36 * HOUR })
  for (const timeZone of ['Etc/UTC', 'Etc/GMT', 'GMT', 'Etc/GMT+0', 'Zulu', 'utc'])
    for (const cron of ['@every 1d12h', '@every 1.5d', '@every 35h60m0s'])
      expect(await set('utc', { cron, timeZone })).toMatchObject({ changed: false })
  await expect(set('utc', { every: HOUR, timeZone: 'Etc/GMT+5' })).rejects.toThrow('needs a cron expression')
  await expect(set('utc', { cron: '@every 1 hour' })).rejects.toThrow('such as "@every 1h30m"')
})

test("after a ten-second outage, missed: 'none' publishes every tick, and 'one' a single message for them", async () => {
  for (const missed of ['one', 'none'] as const) await sluice.schedule(missed, 's', { every: 1000, missed })
  let outage = { from: 0, until: 0 }
  await cluster.whileDown(cluster.simulated.brokers[0]!, async () => {
    outage = { from: Date.now() + 1000, until: Date.now() + 10_000 }
    await delay(10_000)
  })
  await delay(10_000)
  const counts = { one: 0, none: 0 }
  for (const missed of ['one', 'none'] as const)
    for await (const { headers } of sluice.subscribe(missed, { follow: false })) {
      const at = Date.parse(headers['scheduled-at']!)
      if (at >= outage.from && at < outage.until) counts[missed]++
    }
  expect(counts.none).toBe(9)
  expect(counts.one).toBeLessThanOrEqual(1)
})
