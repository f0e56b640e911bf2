import { expect, test } from '@jest/globals'
import { BETWEEN_KILLS, runLeaderLoss } from '../../../src/drills/leader-loss.js'
import { SupervisedCluster } from '../../../src/simulation/supervised-cluster.js'

test('when the leader is killed, only messages that it acknowledged alone may be lost; none is duplicated or reordered', async () => {
  const [leader, quorum] = await runLeaderLoss(SupervisedCluster.start, { kills: 2 })
  expect(quorum).toMatchObject({ acks: 'quorum', leaderOnly: 0, lost: 0, faults: [] })
  expect(leader).toMatchObject({ acks: 'leader', faults: [] })
  expect(leader!.leaderOnly).toBeGreaterThan(0)
  // Only the newest messages of a killed leader are at risk, and BETWEEN_KILLS more are published after the last kill.
  expect(leader!.acknowledged - leader!.lost).toBeGreaterThan(BETWEEN_KILLS / 2)
})
