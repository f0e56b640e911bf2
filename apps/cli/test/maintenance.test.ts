import { expect, test } from '@jest/globals'
import type { BrokerView } from '../src/commands/remote/broker-view.js'
import { obstacleOf } from '../src/commands/remote/maintenance-command.js'

/** Each of two brokers is the preferred leader of three partitions. */
function brokers(first: Partial<BrokerView>, otherLeads: number | null): readonly BrokerView[] {
  return [
    { broker_id: 1, state: 'maintenance', preferred: 3, leads: 0, ...first },
    { broker_id: 2, state: 'active', preferred: 3, leads: otherLeads },
  ] as BrokerView[]
}

test.each<[Partial<BrokerView>, number | null, string]>([
  [{}, 6, 'done'],
  [{ leads: null }, 6, 'done'],
  [{ leads: 1 }, 5, 'still leads 1 partition'],
  [{ leads_metadata: true }, 6, 'still leads the metadata'],
  [{}, 5, 'No leader is known for 1 partition'],
  [{ leads: null }, 3, 'No leader is known for 3 partitions'],
  [{}, null, 'No leader is known for 6 partitions'],
])('maintenance of %j, while the other broker leads %s: %s', (first, otherLeads, text) => {
  expect(obstacleOf(brokers(first, otherLeads), { id: 1, enabled: true }) ?? 'done').toContain(text)
})

test.each([
  [3, 'done'],
  [2, 'leads 2 of its 3 partitions'],
  [null, 'does not respond'],
])('the end of maintenance, while the broker leads %s: %s', (leads, text) => {
  expect(obstacleOf(brokers({ state: 'active', leads }, 3), { id: 1, enabled: false }) ?? 'done').toContain(
    text,
  )
})

test('the wait fails if another command ends maintenance', () => {
  expect(() => obstacleOf(brokers({ state: 'active' }, 6), { id: 1, enabled: true })).toThrow(
    'changed to active',
  )
})
