import { scheduledBytes, type ScheduledKey, scheduledName, type ScheduleUsage } from '@sluice/domain'
import { binarySearch, type Random } from '@sluice/foundation'
import type { IndexedMessage, ScheduleChanges } from '@sluice/partition'
import type { Salvage } from '../../damage/database-damage.js'
import { compareKeys } from '../../schedules/index-entries.js'
import { type ScheduleIndexState, StaleIndexError } from '../../schedules/index-state.js'
import { byKeys, byNames, PAGE_BYTES } from '../../schedules/scheduled-messages.js'
import type { Stores } from '../../stores.js'
import { checkProofs, differencesOf, reseal } from './memory-proofs.js'
import { copyOf, type MemoryTables, type ScheduleRows } from './memory-tables.js'
import { uniqueViolation } from './pg-errors.js'
import type { Transact, Transaction } from './transaction.js'

const TABLES = ['schedule_indexes', 'scheduled_messages'] as const

export function memoryScheduleIndexes(transact: Transact, random: Random): Stores['scheduleIndexes'] {
  const abandon = (groupId: number): Promise<void> =>
    transact((transaction) => transaction.delete(transaction.tables.schedules, groupId))
  return {
    load: (groupId) =>
      transact(({ tables }) => {
        checkProofs(tables, { tables: ['schedule_indexes'] })
        return copyOf(tables.schedules.get(groupId)?.state)
      }),

    async create(groupId, topic, indexedTo) {
      const state = {
        id: random.below(2 ** 31),
        indexedTo,
        leaderEpoch: 0,
        messageCount: 0,
        round: undefined,
      }
      await abandon(groupId)
      await transact((transaction) => {
        const { schedules } = transaction.tables
        if (schedules.has(groupId)) throw uniqueViolation('schedule_indexes_group_id_key')
        transaction.set(schedules, groupId, { topic, state: copyOf(state), messages: [], byName: new Map() })
      })
      return state
    },

    apply: (state, changes, { indexedTo, leaderEpoch }) =>
      transact((transaction) => {
        const index = indexAt(transaction.tables, state)
        const countBefore = index.messages.length
        applyChanges(transaction, index, changes)
        const messageCount = state.messageCount + index.messages.length - countBefore
        const next = { id: state.id, indexedTo, leaderEpoch, messageCount, round: changes.round }
        transaction.update(index, { state: copyOf(next) })
        transaction.isSynchronous = false
        return next
      }),

    groupIds: () => transact(({ tables }) => [...tables.schedules.keys()]),
    abandon,
    // No query can see an obsolete index, so `abandon` has already deleted it.
    deleteObsolete: () => transact(() => undefined),
  }
}

export function memoryScheduledMessages(transact: Transact): Stores['scheduledMessages'] {
  const read = <T>(state: ScheduleIndexState, query: (index: ScheduleRows) => T): Promise<T> =>
    transact(({ tables }) => query(indexAt(tables, state)))
  return {
    waiting: (state, { from, until, countMax }) =>
      read(state, (index) => {
        const publishing = new Set(state.round?.keys.map(([, sequence]) => sequence))
        const start = positionOf(index, from)
        const candidates = index.messages.slice(start, start + countMax + publishing.size)
        return page(
          candidates.filter(({ dueAt, sequence }) => dueAt <= until && !publishing.has(sequence)),
          countMax,
        )
      }),

    recurring: (state, { after, countMax, keyId }) =>
      read(state, ({ byName }) => {
        const afterName = scheduledName('recurring', after)
        const messages = [...byName]
          .sort(([a], [b]) => compareKeys([a], [b]))
          .flatMap(([name, message]) =>
            compareKeys([name], [afterName]) > 0 &&
            (keyId === undefined || message.details.setBy?.keyId === keyId)
              ? message
              : [],
          )
        return page(messages, countMax)
      }),

    partlyCancelled: (state, { from, countMax }) =>
      read(state, (index) => {
        const start = positionOf(index, from)
        const searched = index.messages.slice(start, start + countMax)
        const last = searched[countMax - 1]
        return {
          found: searched.flatMap(({ dueAt, sequence, name, details: { cancelledFor } }) =>
            cancelledFor === undefined ? [] : { dueAt, sequence, name, cancelledFor: { ...cancelledFor } },
          ),
          next: last && ([last.dueAt, last.sequence + 1] as const),
        }
      }),

    usageByKey: (state) =>
      read(state, ({ topic, byName }) => {
        const usage = new Map<string, ScheduleUsage>()
        for (const {
          details: { setBy },
        } of byName.values()) {
          if (setBy?.keyId === undefined) continue
          const { keyId } = setBy
          const { count, hourlyTicks } = usage.get(keyId) ?? { count: 0, hourlyTicks: 0 }
          usage.set(keyId, {
            topic,
            keyId,
            count: count + 1,
            hourlyTicks: hourlyTicks + (setBy.hourlyTicks ?? 0),
          })
        }
        return [...usage.values()]
      }),

    named: (state, names) =>
      read(state, ({ byName }) =>
        byNames(
          names,
          page(
            [...new Set(names)].flatMap((name) => byName.get(name) ?? []),
            names.length,
          ),
        ),
      ),

    withKeys: (state, keys) =>
      read(state, (index) =>
        [...new Set(keys.flatMap((key) => find(index, key) ?? []))]
          .sort((a, b) => a.dueAt - b.dueAt || a.sequence - b.sequence)
          .map(copyMessage),
      ),

    atKeys: (state, keys) =>
      read(state, (index) => {
        const found = new Map<number, IndexedMessage | undefined>()
        for (const key of keys) found.set(key[1], found.get(key[1]) ?? find(index, key))
        const messages = [...found.values()].filter((message) => message !== undefined)
        return byKeys(keys, page(messages, keys.length))
      }),
  }
}

export function salvageSchedules(transaction: Transaction): Salvage[] {
  const { tables } = transaction
  const [damaged] = differencesOf(tables, { tables: TABLES })
  if (damaged === undefined) return []
  for (const groupId of tables.schedules.keys()) transaction.delete(tables.schedules, groupId)
  reseal(transaction, TABLES)
  return [{ table: damaged.table }]
}

function indexAt(tables: MemoryTables, state: ScheduleIndexState): ScheduleRows {
  checkProofs(tables, { tables: TABLES, scopes: [state.id] })
  for (const index of tables.schedules.values())
    if (index.state.id === state.id && index.state.indexedTo === state.indexedTo) return index
  throw new StaleIndexError(state)
}

function applyChanges(transaction: Transaction, index: ScheduleRows, changes: ScheduleChanges): void {
  const { messages, byName } = index
  const remove = (message: IndexedMessage | undefined): void => {
    if (message === undefined) return
    const at = positionOf(index, [message.dueAt, message.sequence])
    transaction.deleteRange(messages, at, at + 1)
    if (message.name !== undefined) transaction.delete(byName, message.name)
  }
  for (const key of changes.publishing) {
    const message = find(index, key)
    if (message?.name === undefined) continue
    transaction.delete(byName, message.name)
    transaction.update(message, { name: undefined })
  }
  for (const name of changes.removedNames) remove(byName.get(name))
  for (const key of changes.published) remove(find(index, key))
  for (const message of Array.from(changes.added.values(), copyMessage)) {
    const key: ScheduledKey = [message.dueAt, message.sequence]
    if (find(index, key) !== undefined) continue
    transaction.insertAt(messages, positionOf(index, key), message)
    if (message.name === undefined) continue
    if (byName.has(message.name)) throw uniqueViolation('scheduled_messages_name')
    transaction.set(byName, message.name, message)
  }
}

function positionOf({ messages }: ScheduleRows, [dueAt, sequence]: ScheduledKey): number {
  return binarySearch(messages, (message) => (message.dueAt - dueAt || message.sequence - sequence) < 0)
}

function find(index: ScheduleRows, key: ScheduledKey): IndexedMessage | undefined {
  const message = index.messages[positionOf(index, key)]
  return message?.dueAt === key[0] && message.sequence === key[1] ? message : undefined
}

function page(candidates: readonly IndexedMessage[], countMax: number): readonly IndexedMessage[] {
  const messages: IndexedMessage[] = []
  let bytes = 0
  for (const message of candidates) {
    if (messages.length === countMax || bytes >= PAGE_BYTES) break
    bytes += scheduledBytes(message)
    messages.push(copyMessage(message))
  }
  return messages
}

function copyMessage({ dueAt, sequence, name, key, value, details }: IndexedMessage): IndexedMessage {
  return {
    dueAt,
    sequence,
    name,
    key: key && Buffer.from(key),
    value: Buffer.from(value),
    details: JSON.parse(JSON.stringify(details)) as typeof details,
  }
}
