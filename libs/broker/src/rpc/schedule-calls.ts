import { decodeRecords, scheduleEntryOf } from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import type { Scheduler } from '../scheduling/scheduler.js'
import { type CallParts, handlers, reading, replicaOf } from './call-parts.js'

export const SCHEDULE_HANDLERS = handlers({
  SET_SCHEDULE(parts, { raftGroupId, request: batch }, { signal }) {
    const entry = scheduleEntryOf(decodeRecords(Buffer.from(batch))[0]!)
    invariant(entry.kind === 'add', 'a schedule is sent as the entry that adds it')
    const scheduler = schedulerOf(parts, raftGroupId)
    return reading(() => scheduler.setSchedule(entry.message, signal))
  },
  PAUSE_SCHEDULE: (parts, { raftGroupId, request }, { signal }) =>
    reading(() => schedulerOf(parts, raftGroupId).pauseSchedule(request, signal)),
  RECORD_RUN: (parts, { raftGroupId, request }) =>
    reading(() => schedulerOf(parts, raftGroupId).recordRun(request)),
  CANCEL_SCHEDULED: (parts, { raftGroupId, request }, { signal }) =>
    reading(() => schedulerOf(parts, raftGroupId).cancel(request, signal)),
  CANCEL_DELAYED: (parts, { raftGroupId, request }, { signal }) =>
    reading(() => schedulerOf(parts, raftGroupId).delayed.cancel(request, signal)),
  // Only 0.10.0 sends this. Remove it in the release after 0.11.0.
  CANCEL_FILTERED: (parts, { raftGroupId, request }, { signal }) =>
    reading(() => schedulerOf(parts, raftGroupId).delayed.cancel(request, signal)),
  DELAYED_END: (parts, { raftGroupId }) => reading(() => schedulerOf(parts, raftGroupId).sequenceEnd()),
  CANCEL_SELECTED: (parts, { raftGroupId, request }, { signal }) =>
    reading(() => schedulerOf(parts, raftGroupId).delayed.cancelSelected(request, signal)),
  PROMOTE_SELECTED: (parts, { raftGroupId, request }, { signal }) =>
    reading(() => schedulerOf(parts, raftGroupId).delayed.promoteSelected(request, signal)),
  CANCEL_FOR_GROUP: (parts, { raftGroupId, request }, { signal }) =>
    reading(() => schedulerOf(parts, raftGroupId).delayed.cancelForGroup(request, signal)),
  FIND_DELAYED: (parts, { raftGroupId, request }, { signal }) =>
    reading(() => schedulerOf(parts, raftGroupId).delayed.find(request, signal)),
  MOVE_DELAYED: (parts, { raftGroupId, request }, { signal }) =>
    reading(() => schedulerOf(parts, raftGroupId).delayed.move(request, signal)),
  SCHEDULE_INDEX_READ: (parts, { groupId, from }) =>
    reading(() => parts.schedulers.indexPage(replicaOf(parts, groupId), from)),
  LIST_SCHEDULED: (parts, { raftGroupId, request }, { signal }) =>
    reading(() => schedulerOf(parts, raftGroupId).delayed.list(request, signal)),
})

function schedulerOf(parts: CallParts, raftGroupId: number): Scheduler {
  return parts.schedulers.of(replicaOf(parts, raftGroupId))
}
