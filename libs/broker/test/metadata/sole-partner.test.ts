import { expect, test } from '@jest/globals'
import type { NodeId } from '@sluice/raft'
import { solePartner } from '../../src/metadata/abandoned-joins.js'

test.each<[number[], number[], number | undefined]>([
  [[1, 2], [], 2],
  [[1, 2], [1], 2],
  [[1], [1, 2], 2],
  [[1], [], undefined],
  [[2], [], undefined],
  [[1, 2, 3], [], undefined],
  // The configuration that follows each of these can be committed without broker 1.
  [[1, 2, 3], [1, 2], undefined],
  [[2], [1, 2], undefined],
])(
  'with the voters %j and the outgoing voters %j, broker 1 may continue without %s',
  (voters, outgoing, partner) => {
    expect(solePartner({ voters: voters as NodeId[], votersOutgoing: outgoing as NodeId[] }, 1)).toBe(partner)
  },
)
