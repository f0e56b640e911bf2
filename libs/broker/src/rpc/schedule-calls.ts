import { decodeRecords, scheduleEntryOf } from '@sluice/domain'
import { invariant } from '@sluice/foundation'
import type { Scheduler } from '../scheduling/scheduler.js'
import { type CallParts, handlers, reading, replicaOf } from './call-parts.js'

export const SCHEDULE_HANDLERS = handlers({
  SET_SCHEDULE(parts, { raftGroupId, request: batch }) {
    const entry = scheduleEntryOf(decodeRecords(Buffer.from(batch))[0]!)
    invariant(entry.kind === 'add', 'a schedule is sent as the entry that adds it')
    const scheduler = schedulerOf(parts, raftGroupId)
    return reading(() => scheduler.setSchedule(entry.message))
  },
  PAUSE_SCHEDULE: (parts, { raftGroupId, request }) =>
    reading(() => schedulerOf(parts, raftGroupId).pauseSchedule(request)),
  RECORD_RUN: (parts, { raftGroupId, request }) =>
    reading(() => schedulerOf(parts, raftGroupId).recordRun(request)),
  CANCEL_SCHEDULED: (parts, { raftGroupId, request }) =>
    reading(() => schedulerOf(parts, raftGroupId).cancel(request)),
  CANCEL_DELAYED: (parts, { raftGroupId, request }) =>
    reading(() => schedulerOf(parts, raftGroupId).cancelDelayed(request)),
  CANCEL_FILTERED: (parts, { raftGroupId, request }) =>
    reading(() => schedulerOf(parts, raftGroupId).cancelDelayed(request)),
  DELAYED_END: (parts, { raftGroupId }) => reading(() => schedulerOf(parts, raftGroupId).sequenceEnd()),
  CANCEL_SELECTED: (parts, { raftGroupId, request }) =>
    reading(() => schedulerOf(parts, raftGroupId).cancelSelected(request)),
  CANCEL_FOR_GROUP: (parts, { raftGroupId, request }) =>
    reading(() => schedulerOf(parts, raftGroupId).cancelForGroup(request)),
  FIND_DELAYED: (parts, { raftGroupId, request }) =>
    reading(() => schedulerOf(parts, raftGroupId).findDelayed(request)),
  MOVE_DELAYED: (parts, { raftGroupId, request }) =>
    reading(() => schedulerOf(parts, raftGroupId).moveDelayed(request)),
  SCHEDULE_INDEX_READ: (parts, { groupId, from }) =>
    reading(() => parts.schedulers.indexPage(replicaOf(parts, groupId), from)),
  LIST_SCHEDULED: (parts, { raftGroupId, request }) =>
    reading(() => schedulerOf(parts, raftGroupId).list(request)),
})

function schedulerOf(parts: CallParts, raftGroupId: number): Scheduler {
  return parts.schedulers.of(replicaOf(parts, raftGroupId))
}
