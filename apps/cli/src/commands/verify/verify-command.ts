import { delay } from '@sluice/foundation'
import { table } from '../../terminal/text-table.js'
import { brokerAddresses } from '../status-command.js'
import type { Address } from './broker-request.js'
import { addKnownDamage } from './known-damage.js'
import { settleLoss, type SkipOptions } from './lost-state.js'
import { type Found, nothingFound, verifyPartition } from './partition-check.js'
import { ELECTION, type LostState, METADATA, Survey } from './survey.js'
import { finishedText } from './verify-progress.js'

interface VerifyOptions extends SkipOptions {
  /** If `brokers` is empty, the brokers that run from this directory are compared. */
  readonly dataDirectory: string
  readonly brokers: readonly Address[]
  /** Receives the results, which change until the returned function is called. */
  readonly showProgress: (all: readonly Found[]) => () => void
}

const TRANSFER_ATTEMPTS_MAX = 5
const VERIFY_EXIT = { same: 0, different: 1, unchecked: 2 } as const

/**
 * Asks the leaders of the partitions and of the metadata to compare their replicas, and to repair those that differ from the
 * majority.
 * @returns the lines to print and the exit code: 1 if any replica differed or was damaged, even if it is now repaired; otherwise 2 if
 * some replicas could not be compared, or the command ended early
 */
export async function verify(
  options: VerifyOptions,
): Promise<{ readonly lines: readonly string[]; readonly exitCode: number }> {
  if (options.keptBroker !== undefined && (options.skipsLost !== true || options.topic === undefined))
    return { lines: ['--keep-broker needs --topic and --skip-lost.'], exitCode: VERIFY_EXIT.unchecked }
  const { brokers, dataDirectory, signal } = options
  const addresses = brokers.length > 0 ? brokers : brokerAddresses(dataDirectory)
  const survey = new Survey(options, addresses, options.topic)
  await awaitLeaders(survey, signal)
  const { lost } = survey
  const { losses, reopened } = await settleLosses(lost, options)
  const problems = new Set([...(await awaitReopened(reopened, survey, signal)), ...survey.problems])
  if (addresses.length === 0)
    problems.add(`No broker is running in ${dataDirectory}. Name the brokers with --broker.`)
  const isAbsent = survey.partitions.length + lost.length === 0 && !survey.isUnreachable
  if (isAbsent && options.topic !== undefined)
    problems.add(`These brokers have no partition of the topic "${options.topic}". Check its name.`)

  const all = survey.partitions.toSorted(new Intl.Collator('en', { numeric: true }).compare).map(nothingFound)
  const { statuses: atStart } = survey
  await verifyAll(all, survey, options).finally(options.showProgress(all))
  if (!survey.isUnreachable) await survey.refresh()
  for (const problem of survey.problems) problems.add(problem)
  if (signal.aborted) problems.add(`Interrupted after ${finishedText(all)}.`)
  else if (all.some(({ state }) => state === 'waiting'))
    problems.add(`Stopped after ${finishedText(all)}, because no broker responded.`)
  const isNew = ({ partition }: { readonly partition: string }): boolean =>
    !lost.some((one) => one.partition === partition)
  addKnownDamage(all.filter(isNew), survey.statuses)
  // A repair may have prevented a comparison, and have ended since.
  addKnownDamage(
    all.filter((found) => isNew(found) && found.unchecked.size > 0),
    atStart,
  )
  losses.push(...(await settleLosses(survey.lost.filter(isNew), { ...options, skipsLost: false })).losses)

  const isDifferent = losses.length > 0 || all.some(({ differences }) => differences.length > 0)
  const isIncomplete = problems.size > 0 || all.some(({ unchecked }) => unchecked.size > 0)
  const hasSkipped = reopened.length > 0 || all.some(({ skippedCount }) => skippedCount > 0)
  const isClean =
    survey.lost.length === 0 &&
    all.every(({ differences, skippedCount }) => differences.length === skippedCount)
  if (hasSkipped)
    losses.push(
      isClean && !isIncomplete
        ? '--skip-lost succeeded, and these partitions are available. The exit code is 1 because damage was found.'
        : 'Run "sluice verify" again to see whether any damage remains.',
    )
  const rows = all
    .filter(({ state, differences }) => state !== 'waiting' || differences.length > 0)
    .map((found) => [
      found.partition,
      found.first === undefined ? '-' : `${found.first} to ${found.last - 1}`,
      [...found.brokers].sort((a, b) => a - b).join(', ') || '-',
      resultOf(found),
    ])
  return {
    lines: [...table([['partition', 'offsets', 'brokers', 'result'], ...rows]), ...losses, ...problems],
    exitCode: isDifferent ? VERIFY_EXIT.different : isIncomplete ? VERIFY_EXIT.unchecked : VERIFY_EXIT.same,
  }
}

async function verifyAll(all: readonly Found[], survey: Survey, options: VerifyOptions): Promise<void> {
  const waiting = all.values()
  const work = async (): Promise<void> => {
    for (const found of waiting) {
      if (options.signal.aborted || survey.isUnreachable) return
      await verifyPartition(found, survey, options)
    }
  }
  // Irreversible steps run one at a time.
  await Promise.all(Array.from({ length: options.skipsLost === true ? 1 : survey.concurrency }, work))
}

/** A partition has no leader for a moment during a transfer, as after a restart. Waiting cannot help one that is damaged. */
async function awaitLeaders(survey: Survey, signal: AbortSignal): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    await survey.refresh()
    const isHealthy = survey.problems.length === 0 && survey.lost.length === 0
    const isElecting = isHealthy && survey.partitions.some((name) => survey.leaderOf(name) === undefined)
    if (!isElecting || attempt === TRANSFER_ATTEMPTS_MAX || signal.aborted) return
    await delay(ELECTION.pollMs)
  }
}

async function settleLosses(
  lost: readonly LostState[],
  options: SkipOptions,
): Promise<{ readonly losses: string[]; readonly reopened: readonly string[] }> {
  const losses: string[] = []
  const reopened: string[] = []
  for (const name of new Set(lost.map(({ partition }) => partition))) {
    const replicas = lost.filter(({ partition }) => partition === name)
    const { text, isSettled } = await settleLoss(replicas, options)
    losses.push(`The state of ${name} ${text}`)
    if (isSettled) reopened.push(name)
  }
  return { losses, reopened }
}

/** Waits until these partitions have leaders and no damaged replicas, but not longer than for an election. Returns the problems. */
async function awaitReopened(
  partitions: readonly string[],
  survey: Survey,
  signal: AbortSignal,
): Promise<readonly string[]> {
  if (partitions.length === 0) return []
  for (let attempt = 1; ; attempt++) {
    await survey.refresh()
    const closed = partitions.filter(
      (name) =>
        survey.leaderOf(name) === undefined || survey.lost.some(({ partition }) => partition === name),
    )
    if (closed.length === 0 || attempt === ELECTION.attemptsMax || signal.aborted)
      return closed.map((name) => `${name} has not reopened on every broker yet.`)
    await delay(ELECTION.pollMs)
  }
}

function resultOf({ partition, state, first, differences, unchecked }: Found): string {
  if (state === 'deleted') return 'deleted'
  const open = [...unchecked].map((reason) => `not compared: ${reason}`)
  const parts = [...differences, ...open]
  if (parts.length > 0) return parts.join('; ')
  return first === undefined && partition !== METADATA ? 'empty' : 'same'
}
