import { type AccessControl, taskOf } from '@sluice/access'
import type { ClusterClient } from '@sluice/broker-client'
import { API, type Omission, type ResponseOf, RPC } from '@sluice/contracts'
import { BrokerError, GROUP_LOG, type GroupId } from '@sluice/domain'
import { asBuffer } from '@sluice/foundation'
import { abandonmentOf, serve } from '@sluice/service'
import type { FastifyInstance } from 'fastify'

const TIME = { timeoutMs: 10_000 }

export function addBackupRoutes(
  app: FastifyInstance,
  { metadata, partitions }: Pick<ClusterClient, 'metadata' | 'partitions'>,
  access: Pick<AccessControl, 'isOn'>,
): void {
  const checkExists = async (groupId: number): Promise<void> => {
    if (metadata.state.partitionByGroup(groupId) === undefined) await metadata.refresh()
    if (metadata.state.partitionByGroup(groupId) === undefined)
      throw new BrokerError('PARTITION_NOT_FOUND', `no partition has the id ${groupId}`, {
        field: 'partition_id',
        outcome: 'no',
      })
  }

  /** Calls every transaction coordinator, and combines their tokens. */
  const atCoordinators = async (
    call: (raftGroupId: GroupId) => Promise<{ readonly token?: string | undefined }>,
  ): Promise<{ readonly token: string }> => {
    await metadata.refresh()
    const logs = metadata.state.partitionsOf(GROUP_LOG)
    const responses = await Promise.all(logs.map(({ groupId }) => call(groupId)))
    return { token: responses.map(({ token }) => token ?? 'ended').join('.') }
  }

  serve(app, API.pauseCommits, (pause) => atCoordinators((id) => partitions.pauseCommits(id, pause, TIME)))

  serve(app, API.resumeCommits, (pause) => atCoordinators((id) => partitions.resumeCommits(id, pause, TIME)))

  serve(app, API.getBackupMetadata, async (_request, http) => {
    await metadata.refresh()
    await taskOf(http).yield()
    return { metadata: metadata.state.toJSON(), access_control: access.isOn }
  })

  // The snapshot is kept on a broker, because the next request may reach another write manager.
  serve(app, API.getBackupMetadataChunk, async (next) => {
    await metadata.refresh()
    const call = { ...next, indexMin: metadata.version }
    const { head, bytes } = await metadata.callLeader(RPC.META_CHUNK, call, TIME)
    const data = asBuffer(bytes).toString('base64')
    return { snapshot: head.snapshot, last: head.isLast, data, access_control: access.isOn }
  })

  serve(app, API.getBackupBatches, async ({ groupId, salvages, offset }, _http, { raw }) => {
    await checkExists(groupId)
    const { head, bytes } = await partitions[salvages ? 'salvageBatches' : 'backupBatches'](groupId, offset, {
      ...TIME,
      signal: abandonmentOf(raw),
    })
    const { start, end, term, compactedIndex, committedTo, removedEnd } = head
    return {
      start,
      end,
      term,
      compacted_index: compactedIndex,
      ...omittedOf(head),
      ...(committedTo !== undefined && { committed_to: committedTo }),
      ...(removedEnd !== undefined && { aborts_removed_to: removedEnd }),
      data: asBuffer(bytes).toString('base64'),
    }
  })

  serve(app, API.getBackupOutcomes, async ({ groupId, salvages, call }, _http, { raw }) => {
    await checkExists(groupId)
    const { head, bytes } = await partitions[salvages ? 'salvageOutcomes' : 'backupOutcomes'](groupId, call, {
      ...TIME,
      signal: abandonmentOf(raw),
    })
    const next = head.next && { next: { consumer: head.next.consumerId, offset: head.next.offset } }
    return {
      ...next,
      ...omittedOf(head),
      data: asBuffer(bytes).toString('base64'),
    }
  })

  serve(app, API.getBackupState, async ({ groupId, salvages, call }, _http, { raw }) => {
    await checkExists(groupId)
    const { head, bytes } = await partitions[salvages ? 'salvageState' : 'backupState'](groupId, call, {
      ...TIME,
      signal: abandonmentOf(raw),
    })
    const { start, end, snapshot, sizeBytes, droppedEnd = 0, removedEnd, hasOutcomes, hasTransactions } = head
    return {
      start,
      end,
      restorable_from: droppedEnd,
      ...(removedEnd !== undefined && { aborts_removed_to: removedEnd }),
      ...(hasOutcomes === true && { has_outcomes: true }),
      ...(hasTransactions !== undefined && { has_transactions: hasTransactions }),
      snapshot,
      ...omittedOf(head),
      size_bytes: sizeBytes,
      data: asBuffer(bytes).toString('base64'),
    }
  })
}

function omittedOf({
  omitted,
}: {
  readonly omitted?: readonly Omission[] | undefined
}): Pick<ResponseOf<'getBackupBatches'>, 'omitted'> {
  if (omitted === undefined) return {}
  return {
    omitted: omitted.map(({ what, from = 0, to }) => (to === undefined ? { what } : { what, from, to })),
  }
}
