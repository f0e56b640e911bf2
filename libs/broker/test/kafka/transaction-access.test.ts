import { describe, expect, test } from '@jest/globals'
import { Grants } from '@sluice/contracts'
import { systemClock } from '@sluice/foundation'
import { type Claimant, StoredTransactions, TRANSACTION_LIMITS, TransactionTable } from '@sluice/kafka-groups'
import { ErrorCode } from '@sluice/kafka-protocol'
import { pino } from 'pino'
import type { KafkaParts } from '../../src/kafka/kafka-parts.js'
import { RevokedOwners } from '../../src/kafka/transactions/revoked-owners.js'
import { TransactionAccess } from '../../src/kafka/transactions/transaction-access.js'

const BILLING = ['publish:events', 'consume:payments']

/** Returns a table in which the id `a` has an open transaction with a partition of `events` and a group. */
function openTransaction(claimant: Claimant): TransactionTable {
  const table = new TransactionTable(new StoredTransactions('cluster'), {
    limits: TRANSACTION_LIMITS,
    now: () => 0,
    date: () => 0,
    expiryDate: () => 0,
    newProducerId: () => 1n,
    recoveryCount: () => 0,
    append: () => undefined,
    onEnding: () => undefined,
  })
  table.init('a', { ...claimant, timeoutMs: 1000, current: undefined })
  const participants = { partitions: [1], topics: ['events'], groups: ['g'] }
  table.add('a', { ...claimant, ...participants, producerId: 1n, epoch: 0, connectedAt: 0, retriesEnd: true })
  return table
}

describe('tokens', () => {
  function token(subject: string, scopes: string[]): TransactionAccess {
    const access = {
      tenant: `token:${subject}`,
      isToken: true,
      grants: new Grants(scopes),
      isOperator: false,
      wasAdmitted: true,
      mayPublishAny: true,
      mayView: false,
    }
    const source = { state: { settings: {} } }
    return new TransactionAccess(access, { source, clock: systemClock } as unknown as KafkaParts)
  }

  test.each([
    ['billing', BILLING, true],
    ['successor', BILLING, true],
    ['billing', ['publish:events'], false],
    ['billing', ['publish:news', 'consume:payments'], false],
    ['other', ['publish:events'], false],
  ])("%s with %j may end billing's transaction: %s", (subject, scopes, isAllowed) => {
    const open = openTransaction(token('billing', [...BILLING, 'openid']).claimant).describe('a')!
    expect(open.ownerScopes).toEqual(BILLING)
    expect(token(subject, scopes).mayUse(open)).toBe(isAllowed)
  })

  test('long scopes are not stored, and another subject then needs all topics', () => {
    const owner = token('billing', [...BILLING, ...Array.from({ length: 300 }, (_, i) => `publish:${i}`)])
    const open = openTransaction(owner.claimant).describe('a')!
    expect(open.ownerScopes).toBeUndefined()
    const senders = [owner, token('other', BILLING), token('other', ['publish:*', 'consume:*'])]
    expect(senders.map((sender) => sender.mayUse(open))).toEqual([true, false, true])
  })

  test('a transaction from before access control was enabled needs only its topics', () => {
    const open = openTransaction({ principal: '' }).describe('a')!
    expect([BILLING, ['publish:news']].map((scopes) => token('any', scopes).mayUse(open))).toEqual([
      true,
      false,
    ])
  })
})

describe("a key that the coordinator's metadata lacks", () => {
  function coordinator(refresh: (keyIds: Set<string>) => Promise<unknown>, isLeading = true) {
    const table = openTransaction({ principal: 'key:k' })
    const keyIds = new Set<string>()
    const state = { accessKey: (id: string) => (keyIds.has(id) ? {} : undefined) }
    const parts = {
      source: { state, refresh: () => refresh(keyIds) },
      clock: systemClock,
      logger: pino({ level: 'silent' }),
    }
    return { table, owners: new RevokedOwners(table, parts as unknown as KafkaParts, () => isLeading) }
  }

  test.each([
    ['is revoked', 'PrepareAbort', coordinator(() => Promise.resolve())],
    ['is only newer', 'Ongoing', coordinator((keyIds) => Promise.resolve(keyIds.add('k')))],
    ['cannot be looked up', 'Ongoing', coordinator(() => Promise.reject(new Error('no leader')))],
    ['is looked up by a deposed leader', 'Ongoing', coordinator(() => Promise.resolve(), false)],
  ])('and that %s leaves its transaction in the state %s', async (_case, state, { table, owners }) => {
    await owners.sweep()
    expect(table.describe('a')).toMatchObject({ state })
  })

  test('makes a request retry while it cannot be looked up', async () => {
    const { owners } = coordinator(() => Promise.reject(new Error('no leader')))
    await expect(owners.settle(['a'])).rejects.toMatchObject({ code: ErrorCode.COORDINATOR_NOT_AVAILABLE })
  })
})
