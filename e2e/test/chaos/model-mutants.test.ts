import { expect, test } from '@jest/globals'
import { mutatedSources } from '../../src/drills/chaos/mutant.js'
import { MUTANTS } from '../../src/drills/model/mutants.js'
import { QUEUE_MUTANTS } from '../../src/drills/queues/mutants.js'
import { REGRESSIONS } from '../../src/drills/scenarios/mutants.js'
import { SWARM_MUTANTS } from '../../src/drills/swarm/mutants.js'

test.each([...MUTANTS, ...REGRESSIONS, ...SWARM_MUTANTS, ...QUEUE_MUTANTS])(
  'the mutant $id fits the built code',
  (mutant) => {
    const sources = [...mutatedSources(mutant).values()].join('\n')
    for (const { replace } of mutant.changes) expect(sources).toContain(replace)
  },
)
