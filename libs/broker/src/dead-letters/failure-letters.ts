import type { FindLettersRequest, FoundLetter } from '@sluice/contracts'
import { DEAD_LETTER_HEADERS, headerTextOf, type LeaseTerms } from '@sluice/domain'
import { Task } from '@sluice/foundation'
import { isOrReplaces } from '@sluice/metadata'
import { confirmConsumer } from '../delivery/groups/consumer-state.js'
import type { PartitionReader } from '../delivery/reading/partition-reader.js'
import type { MetadataSource } from '../metadata/metadata-source.js'
import type { PartitionLeader } from '../replica/partition-replica.js'
import type { DeadLetterIndex, IndexedLetter, LetterView } from './dead-letter-index.js'
import { LetterVerdicts } from './letter-verdicts.js'

export interface FailureLettersParts {
  readonly letters: DeadLetterIndex
  readonly reader: PartitionReader
  readonly source: Pick<MetadataSource, 'state' | 'refresh'>
}

interface Failure {
  readonly attemptAt: number
  readonly isParked: boolean
}

/**
 * Returns the dead letter of each job that is failed, or else `null`. A job whose dead letter is gone becomes `unknown`.
 * @throws BrokerError if the dead-letter topics cannot be read
 */
export async function findLetters(
  parts: FailureLettersParts,
  leader: PartitionLeader,
  request: FindLettersRequest,
  terms: LeaseTerms,
): Promise<readonly (FoundLetter | null)[]> {
  const { letters, reader, source } = parts
  const { info } = leader.replica
  const task = new Task('search for dead letters', { owner: info.topic })
  const verdicts = new LetterVerdicts(leader, reader, request.consumerId, terms)
  await confirmConsumer(leader, request.consumerId)
  const missing = await failuresAmong(verdicts, request.offsets, task)
  const found = new Map<number, FoundLetter>()
  const search = async (views?: readonly LetterView[]): Promise<void> => {
    const consumer = source.state.consumer(request.consumerId)
    const candidates = (await letters.lettersAt(info, [...missing.keys()], task, views)).filter(
      ({ consumerId, originalOffset, attemptAt }) =>
        consumer !== undefined &&
        isOrReplaces(consumer, consumerId) &&
        (views !== undefined || attemptAt >= missing.get(originalOffset)!.attemptAt),
    )
    const stored = await storedAmong(letters, candidates, request, task)
    for (const letter of candidates.toSorted((a, b) => b.attemptAt - a.attemptAt)) {
      const { partition, offset, originalOffset } = letter
      const [failure, errors] = [missing.get(originalOffset), stored.get(letter)]
      if (failure === undefined || errors === undefined) continue
      found.set(originalOffset, {
        raftGroupId: partition.groupId,
        offset,
        attemptAt: failure.attemptAt,
        ...errors,
      })
      missing.delete(originalOffset)
    }
  }
  if (missing.size > 0 && !request.includesErrors) await source.refresh()
  if (missing.size > 0) await search()
  if (missing.size > 0) {
    await source.refresh()
    await search((await Promise.all(letters.topicsOf(info).map((topic) => letters.update(topic)))).flat())
  }
  await dropFailures(verdicts, missing)
  return request.offsets.map((offset) => found.get(offset) ?? null)
}

/** Returns the failed jobs whose dead letters must be stored, by ascending offset. */
async function failuresAmong(
  verdicts: LetterVerdicts,
  offsets: readonly number[],
  task: Task,
): Promise<Map<number, Failure>> {
  const ascending = [...new Set(offsets)].sort((a, b) => a - b)
  const failures = new Map<number, Failure>()
  verdicts.expect(ascending)
  for (const offset of ascending) {
    if (task.isDue()) await task.yield()
    const { kind, attemptAt, lease } = await verdicts.judge({ offset, attemptAt: 0 }, (verdict) => verdict)
    // The dead letter may not be stored before the move has ended.
    if (kind === 'failed' && (lease === undefined || lease.state === 'parked'))
      failures.set(offset, { attemptAt, isParked: lease !== undefined })
    // Compaction has removed the message of a job that still blocks its key.
    else if (kind === 'unknown' && lease !== undefined)
      failures.set(offset, { attemptAt: lease.deliveredAt.at(-1) ?? 0, isParked: true })
  }
  return failures
}

async function storedAmong(
  letters: DeadLetterIndex,
  candidates: readonly IndexedLetter[],
  { includesErrors }: FindLettersRequest,
  task: Task,
): Promise<ReadonlyMap<IndexedLetter, Pick<FoundLetter, 'error' | 'stack'>>> {
  if (!includesErrors) return new Map((await letters.stored(candidates, task)).map((letter) => [letter, {}]))
  return new Map(
    Array.from(await letters.read(candidates, task), ([letter, record]) => [
      letter,
      {
        error: headerTextOf(record, DEAD_LETTER_HEADERS.error),
        stack: headerTextOf(record, DEAD_LETTER_HEADERS.stack),
      },
    ]),
  )
}

async function dropFailures(verdicts: LetterVerdicts, failures: ReadonlyMap<number, Failure>): Promise<void> {
  // A job that has failed again meanwhile has a later attempt.
  const letters = Array.from(failures, ([offset, { attemptAt }]) => ({
    offset,
    attemptAt: Math.max(attemptAt, 1),
  }))
  const parked = letters.filter(({ offset }) => failures.get(offset)!.isParked)
  if (parked.length > 0) await verdicts.resolve({ action: 'unblock', letters: parked })
  if (letters.length > 0) await verdicts.resolve({ action: 'drop', letters })
}
