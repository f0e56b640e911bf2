import { expect, test } from '@jest/globals'
import { optionsOfListed } from '../src/publish/listed-schedule.js'
import { listSchedules } from '../src/publish/schedule-list.js'

const entryOf = (id: string, message: string) => ({
  schedule_id: id,
  cron: '@daily',
  time_zone: 'UTC',
  state: 'active',
  deliver_at: 1,
  message,
})

test('a list omits the messages beyond 64 MiB, and such an entry is not set again without a value', async () => {
  const large = 'x'.repeat(30 * 1024 * 1024)
  const schedules = [entryOf('a', large), entryOf('b', large), entryOf('c', large), entryOf('d', 'small')]
  const listed = await listSchedules(() => Promise.resolve({ schedules }), 't', {})
  expect(listed.map(({ value, messageOmitted }) => value?.length ?? messageOmitted)).toEqual([
    large.length,
    large.length,
    true,
    5,
  ])
  expect(() => optionsOfListed(listed[2]!, false)).toThrow('schedules(topic, { id })')
})

test('a listed schedule has no field that schedule() would reject', async () => {
  const [listed] = await listSchedules(() => Promise.resolve({ schedules: [entryOf('a', 'v')] }), 't', {})
  expect(optionsOfListed(listed!, false)).toEqual({ cron: '@daily', timeZone: 'UTC', value: 'v' })
})
