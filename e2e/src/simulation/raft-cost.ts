import { RaftGroup } from '@sluice/raft'
import { running } from './world/simulated-process.js'

let isInstalled = false

/** Makes each Raft message cost its receiver CPU time. One frame can hold those of thousands of Raft groups. */
export function chargeForRaftMessages(): void {
  if (isInstalled) return
  isInstalled = true
  const receive = Reflect.get(RaftGroup.prototype, 'receive')
  RaftGroup.prototype.receive = function (message, entries): void {
    running?.cpu?.spend('raftMessage')
    running?.cpu?.spend('raftEntry', entries.length)
    receive.call(this, message, entries)
  }
}
