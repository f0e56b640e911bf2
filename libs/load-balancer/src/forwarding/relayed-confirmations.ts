import type { SendConfirmations } from '@sluice/service'
import type { ManagerGroup } from '../managers/manager-group.js'

/** Sends confirmations through one read manager, and after a failure through the next, which may reach other brokers. */
export function confirmThrough(
  group: Pick<ManagerGroup, 'managers' | 'serving'>,
): SendConfirmations<Uint8Array> {
  let turn = 0
  return async (batch) => {
    const { serving } = group
    const links = (serving.length > 0 ? serving : group.managers).flatMap(
      (manager) => manager.relay({ isBulk: false }) ?? [],
    )
    const ownTurn = turn
    const link = links.length === 0 ? undefined : links[ownTurn % links.length]
    const failed = (await link?.confirm(batch).catch(() => undefined)) ?? [...batch.receipts.keys()]
    if (failed.length > 0 && turn === ownTurn) turn++
    return failed
  }
}
