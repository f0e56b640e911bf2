import { RaftGroup } from '@sluice/raft'
import { running } from './world/simulated-process.js'

let isInstalled = false

/** Makes each Raft message cost its receiver CPU time. One frame can hold those of thousands of Raft groups. */
export function chargeForRaftMessages(): void {
  if (isInstalled) return
  isInstalled = true
  const receive = Reflect.get(RaftGroup.prototype, 'receive')
  RaftGroup.prototype.receive = function (...args): void {
    running?.cpu?.spend('raftMessage')
    receive.apply(this, args)
  }
}
