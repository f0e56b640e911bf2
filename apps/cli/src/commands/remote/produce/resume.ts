import { accessSync, constants, mkdirSync } from 'node:fs'
import { homedir } from 'node:os'
import { failureSentence } from '../../../terminal/system-failure.js'
import type { MessageContext } from '../message-context.js'
import type { ProduceInput } from './produce-input.js'
import type { StartPoint } from './produce-run.js'
import { type ProduceState, ProduceStateFile, stateDirectory } from './produce-state.js'

export interface ResumeFlags {
  readonly resume?: true
  /** What is done with messages that may be stored, in place of leaving it to the cluster to know them again. */
  readonly doubtful?: 'send' | 'skip'
}

/** The cluster knows a message again for ten minutes; clocks may differ by one. */
const REMEMBERED_MS = 9 * 60_000

/** `undefined` where a run cannot be resumed. */
export function stateFileOf(
  { name }: ProduceInput,
  identity: readonly string[],
  { env, notes }: MessageContext,
): ProduceStateFile | undefined {
  if (name === undefined) return undefined
  const directory = stateDirectory(env, homedir())
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 })
    accessSync(directory, constants.W_OK)
    return new ProduceStateFile(directory, [...identity, name])
  } catch (error) {
    notes.notice(`if this is interrupted, it cannot be resumed: ${failureSentence(error)}`)
    return undefined
  }
}

/** @throws Error when there is nothing to resume, or when that would need a decision */
export function startPoint(
  state: ProduceState | undefined,
  { resume, doubtful }: ResumeFlags,
  now: number,
): StartPoint | undefined {
  if (resume === undefined) return undefined
  if (state === undefined)
    throw new Error(
      'there is nothing to resume: no earlier run of this input for this topic was interrupted. ' +
        'Without --resume everything is sent',
    )
  const { sending, storedCount } = state
  if (sending === undefined) return { state, leftOutCount: 0, isRemembered: false }
  if (doubtful === undefined && now - sending.at < REMEMBERED_MS)
    return { state, leftOutCount: 0, isRemembered: true }
  if (doubtful === undefined)
    throw new Error(
      `messages ${storedCount + 1} to ${storedCount + sending.count} were on their way when the earlier run ended, ` +
        `at ${new Date(sending.at).toISOString()}. That is too long ago for the cluster to know them again. ` +
        'Look whether they are stored, with `sluice consume --from` and that time, ' +
        'and add --doubtful send or --doubtful skip',
    )
  return { state, leftOutCount: doubtful === 'skip' ? sending.count : 0, isRemembered: false }
}
