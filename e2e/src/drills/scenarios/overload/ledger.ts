import type { Sluice } from '@sluice/client'
import { decodeRecords } from '@sluice/domain'
import { delay } from '@sluice/foundation'
import type { SimulatedBroker } from '../../../simulation/simulated-broker.js'
import type { Violation } from '../../../workload/history.js'

const ID_LENGTH = 8
const FLUSH_LIMIT_MS = 60_000
const POLL_MS = 2000

export const idOf = (text: string): string => text.slice(0, ID_LENGTH)

/** Publishes messages that begin with a unique id, and checks that each acknowledged one is stored once. */
export class Ledger {
  readonly #acknowledged = new Set<string>()
  #count = 0

  newId(): string {
    return String(this.#count++).padStart(ID_LENGTH, '0')
  }

  async publish(sluice: Sluice, topic: string, { id = this.newId(), sizeBytes = 100 } = {}): Promise<void> {
    await sluice.publish(topic, id.padEnd(sizeBytes, 'x'))
    this.#acknowledged.add(id)
  }

  /** Checks every broker's database, and then forgets the messages, so that their topics may be deleted. */
  async check(brokers: readonly SimulatedBroker[]): Promise<readonly Violation[]> {
    const endMs = performance.now() + FLUSH_LIMIT_MS
    for (;;) {
      const acknowledged = [...this.#acknowledged]
      await delay(POLL_MS)
      const violations = brokers.flatMap((broker) => checkDatabase(broker, acknowledged))
      if (violations.length > 0 && performance.now() < endMs) continue
      for (const id of acknowledged) this.#acknowledged.delete(id)
      return violations
    }
  }
}

function checkDatabase({ name, database }: SimulatedBroker, acknowledged: readonly string[]): Violation[] {
  const ids = database
    .partitions()
    .flatMap(({ batches }) => batches.flatMap((batch) => decodeRecords(batch)))
    .flatMap(({ value }) => (value === null ? [] : Buffer.from(value.subarray(0, ID_LENGTH)).toString()))
  const stored = Map.groupBy(ids, (id) => id)
  const lost = acknowledged.filter((id) => !stored.has(id))
  const repeated = [...stored].flatMap(([id, copies]) => (copies.length > 1 ? id : []))
  return [
    { check: 'message-lost', found: lost, what: 'lacks' },
    { check: 'message-duplicated', found: repeated, what: 'has duplicates of' },
  ].flatMap(({ check, found, what }) =>
    found.length === 0
      ? []
      : { check, detail: `${name} ${what} ${found.length} messages, such as ${found[0]}` },
  )
}
