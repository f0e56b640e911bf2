import { expect, test } from '@jest/globals'
import {
  type DamagedPartition,
  type Loss,
  planSalvage,
  type SalvagePlan,
} from '../src/damage/salvage-decision.js'

const SOURCES = ['both', 'replica', 'memory', 'none'] as const
type Source = (typeof SOURCES)[number]

const NEW_FILES = {
  kind: 'repair',
  needsNewFiles: true,
  discarded: [],
  damaged: [],
  local: [],
  lacking: [],
} as const
const PLANS = {
  discard: { ...NEW_FILES, discarded: [2] },
  restore: { ...NEW_FILES, damaged: [2], local: [2], lacking: [2] },
  reindex: { ...NEW_FILES, needsNewFiles: false, damaged: [2], lacking: [2] },
  'keep readable': { ...NEW_FILES, damaged: [2], lacking: [2] },
  'new files': { ...NEW_FILES, damaged: [2] },
  'restore empty': { ...NEW_FILES, damaged: [2], local: [2] },
  leave: { kind: 'leave', irreplaceable: [2] },
} satisfies Record<string, SalvagePlan>

const EXPECTED: Record<Loss, Record<Source, keyof typeof PLANS>> = {
  incomplete: { both: 'discard', replica: 'discard', memory: 'restore', none: 'reindex' },
  corrupt: { both: 'discard', replica: 'discard', memory: 'restore', none: 'leave' },
  truncated: { both: 'discard', replica: 'discard', memory: 'restore', none: 'keep readable' },
  'failed-read': { both: 'discard', replica: 'discard', memory: 'leave', none: 'leave' },
  'no-rows': { both: 'discard', replica: 'discard', memory: 'restore empty', none: 'new files' },
}
const CASES = (Object.keys(EXPECTED) as Loss[]).flatMap((loss) =>
  SOURCES.map((source) => ({ loss, source, plan: EXPECTED[loss][source] })),
)

function partition(groupId: number, loss: Loss, source: Source): DamagedPartition {
  const has = (one: Source): boolean => source === one || source === 'both'
  return { groupId, loss, isReplaceable: has('replica'), hasLocalCopy: has('memory') }
}

test.each(CASES)('the loss $loss with the source $source has the plan $plan', ({ loss, source, plan }) => {
  expect(planSalvage([partition(2, loss, source)])).toEqual(PLANS[plan])
})

test("no other partition's repair replaces the pages that have a last copy", () => {
  const plans = CASES.map(({ loss, source }) =>
    planSalvage([partition(2, loss, source), partition(3, 'corrupt', 'none')]),
  )
  expect(plans).toEqual(
    CASES.map(({ plan }) => ({ kind: 'leave', irreplaceable: plan === 'discard' ? [3] : [2, 3] })),
  )
})

test('each partition of a table uses its own source', () => {
  const plan = planSalvage(SOURCES.map((source, groupId) => partition(groupId, 'incomplete', source)))
  expect(plan).toEqual({ ...NEW_FILES, discarded: [0, 1], damaged: [2, 3], local: [2], lacking: [2, 3] })
})

test('a damaged table whose rows are all intact gets new files', () => {
  expect(planSalvage([])).toEqual(NEW_FILES)
})
