import type { ParticipantSet } from '@sluice/kafka-groups'
import { ErrorCode } from '@sluice/kafka-protocol'
import type { TransactionStep } from '@sluice/partition'
import type { GroupParts } from '../groups/group-parts.js'
import { type Failure, failureOf, KafkaError } from '../kafka-errors.js'

type Parts = Pick<GroupParts, 'replicas' | 'coordinators'>

export type ParticipantNames = Partial<ParticipantSet>

const PERMANENT: ReadonlySet<number> = new Set([
  ErrorCode.INVALID_TXN_STATE,
  ErrorCode.POLICY_VIOLATION,
  ErrorCode.INVALID_GROUP_ID,
])

/** Applies a step to participants that this broker leads. Resolves with `null` once all have committed it. */
export async function stepLocally(
  parts: Parts,
  step: TransactionStep,
  { partitions = [], groups = [] }: ParticipantNames,
): Promise<Failure | null> {
  const steps = [
    ...partitions.map((raftGroupId) => stepPartition(parts, step, raftGroupId)),
    ...groups.map((group) => stepGroup(parts, step, group)),
  ]
  return worstOf(await Promise.all(steps.map((done) => done.then(() => null, failureOf))))
}

/** Returns a permanent failure if there is one. Every other failure becomes COORDINATOR_NOT_AVAILABLE. */
export function worstOf(results: readonly (Failure | null)[]): Failure | null {
  const failures = results.filter((result) => result !== null)
  if (failures.length === 0) return null
  const permanent = failures.find(({ errorCode }) => PERMANENT.has(errorCode))
  return permanent ?? { ...failures[0]!, errorCode: ErrorCode.COORDINATOR_NOT_AVAILABLE }
}

async function stepPartition({ replicas }: Parts, step: TransactionStep, raftGroupId: number): Promise<void> {
  const replica = replicas.get(raftGroupId)
  if (replica === undefined)
    throw new KafkaError(
      ErrorCode.NOT_LEADER_OR_FOLLOWER,
      `This broker has no replica of Raft group ${raftGroupId}.`,
    )
  await replica.leader().stepTransaction(step)
}

async function stepGroup({ coordinators }: Parts, step: TransactionStep, group: string): Promise<void> {
  const coordinator = await coordinators.of(group)
  if (step.kind !== 'begin')
    return coordinator.change(({ transactions }) => transactions.end(group, step.transaction, step.kind))
  const errorCode = await coordinator.change(({ transactions }) =>
    transactions.begin(group, step.transaction),
  )
  if (errorCode !== ErrorCode.NONE)
    throw new KafkaError(errorCode as ErrorCode, `Group ${group} cannot be added to the transaction.`)
}
