import { afterEach, expect, test } from '@jest/globals'
import { nextTurn } from '@sluice/foundation'
import { CommitGate } from '../../src/backup/commit-gate.js'

const LONG_MS = 60_000
const gate = new CommitGate()
afterEach(() => gate.close())

test('a pause begins only when the commits in flight have ended', async () => {
  const sending = Promise.withResolvers<undefined>()
  const events: string[] = []
  void gate.pass(() => sending.promise)
  const paused = gate.pause('a', LONG_MS).then(() => events.push('paused'))
  await nextTurn()
  events.push('sent')
  sending.resolve(undefined)
  await paused
  expect(events).toEqual(['sent', 'paused'])
})

test('a commit waits for the end of every pause', async () => {
  await Promise.all([gate.pause('a', LONG_MS), gate.pause('b', LONG_MS)])
  const sent: string[] = []
  const passed = gate.pass(() => Promise.resolve(void sent.push('commit')))
  gate.resume('a')
  await nextTurn()
  expect(sent).toEqual([])
  gate.resume('b')
  await passed
  expect(sent).toEqual(['commit'])
})

test('a retried pause keeps its token, unless it has ended meanwhile', async () => {
  const token = await gate.pause('a', LONG_MS)
  expect(await gate.pause('a', LONG_MS)).toBe(token)
  expect(gate.resume('a')).toBe(token)
  expect(gate.resume('a')).toBeUndefined()
  expect(await gate.pause('a', LONG_MS)).not.toBe(token)
})

test('a ninth pause is rejected', async () => {
  for (let i = 0; i < 8; i++) await gate.pause(String(i), LONG_MS)
  await expect(gate.pause('8', LONG_MS)).rejects.toMatchObject({ code: 'OVERLOADED' })
})
