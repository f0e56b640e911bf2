import { expect, test } from '@jest/globals'
import { MetadataState } from '@sluice/metadata'
import { pino } from 'pino'
import { startOfMetadata } from '../../src/metadata/metadata-recovery.js'

/** Returns true if the broker starts from its database. It has no peer, so a copy ends with the abort. */
async function keeps(appliedIndex: number, appliedTerm: number): Promise<boolean> {
  const stored = { appliedIndex, appliedTerm, state: new MetadataState() }
  const terms = new Map([
    [5, 1],
    [6, 2],
    [7, 2],
  ])
  const start = await startOfMetadata({
    stored,
    log: { compactedIndex: 5, lastIndex: 7, term: (index) => terms.get(index) },
    isLogLost: false,
    links: [],
    flush: () => Promise.resolve(),
    logger: pino({ level: 'silent' }),
    signal: AbortSignal.abort('copying'),
  }).catch((reason: unknown) => {
    expect(reason).toBe('copying')
  })
  return start?.stored === stored
}

test.each([
  ['ends where the log starts', 5, 1, true],
  ['ends within the log', 6, 2, true],
  ['is empty', 0, 0, false],
  ['ends before the log starts', 4, 1, false],
  ['ends after the log', 8, 2, false],
  ["has applied another leader's entry than the reverted log holds", 6, 3, false],
])('metadata that %s (index %i, term %i) is kept: %s', async (_, index, term, isKept) => {
  expect(await keeps(index, term)).toBe(isKept)
})
