import { beforeEach, describe, expect, test } from '@jest/globals'
import { pino } from 'pino'
import { LogRecovery } from '../../src/copying/log-recovery.js'

let noted: number
let recovery: LogRecovery

const groups = (...recovering: readonly boolean[]): readonly { readonly isRecovering: boolean }[] =>
  recovering.map((isRecovering) => ({ isRecovering }))
const lost = (what: string | undefined): LogRecovery =>
  new LogRecovery({
    lost: what,
    rolledBack: undefined,
    saveRollback: () => Promise.resolve(),
    recovered: () => {
      noted++
      return Promise.resolve()
    },
    logger: pino({ level: 'silent' }),
  })

beforeEach(() => {
  noted = 0
  recovery = lost('a segment')
})

describe('WAL recovery', () => {
  test('affects every Raft group until the new ones are known', () => {
    expect([1, 7, 8].map((id) => recovery.concerns(id))).toEqual([true, true, true])
    recovery.exemptFrom(8)
    expect([1, 7, 8, 9].map((id) => recovery.concerns(id))).toEqual([true, true, false, false])
    recovery.exemptFrom(20)
    expect(recovery.concerns(8)).toBe(false)
  })

  test('does not end before the new Raft groups are known, even if none is recovering', async () => {
    await recovery.check(groups(false))
    expect([recovery.isRunning, noted]).toEqual([true, 0])
    recovery.exemptFrom(8)
    await recovery.check(groups(false, true))
    expect([recovery.isRunning, noted]).toEqual([true, 0])
    expect(recovery.status).toEqual({ lost: 'a segment', groups: 1 })
    await recovery.check(groups(false, false))
    expect([recovery.isRunning, noted, recovery.status]).toEqual([false, 1, undefined])
    expect(recovery.concerns(1)).toBe(false)
  })

  test('continues if a rollback is detected while an earlier recovery ends', async () => {
    recovery.exemptFrom(8)
    await Promise.all([recovery.check(groups(false)), recovery.rolledBack({ evidence: 'a mark', epoch: 9 })])
    expect([recovery.isRunning, recovery.isStale(8), recovery.knowsNew]).toEqual([true, true, false])
  })

  test('affects nothing if the log is intact', async () => {
    const whole = lost(undefined)
    expect([whole.isRunning, whole.concerns(1), whole.status]).toEqual([false, false, undefined])
    await whole.check(groups(true))
    expect(noted).toBe(0)
  })
})
