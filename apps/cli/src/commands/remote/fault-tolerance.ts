import { type Sluice, SluiceError } from '@sluice/client'
import type { ResponseOf } from '@sluice/contracts'
import { delay, networkReason } from '@sluice/foundation'
import { jsonText, printable } from '../../terminal/printable.js'
import type { OperatorContext } from './operator-context.js'
import type { RemoteFlags } from './remote-command.js'

type FaultTolerance = ResponseOf<'getOverview'>['fault_tolerance']

export interface FaultToleranceFlags {
  readonly faultTolerant?: boolean
  /** In milliseconds. */
  readonly wait?: number
}

const POLL_MS = 1000

/** Prints whether the cluster can lose any one machine, and sets the exit code to 1 if it cannot. */
export async function printFaultTolerance(
  sluice: Pick<Sluice, 'request'>,
  { wait = 0, json }: FaultToleranceFlags & RemoteFlags,
  { clock, say, setExitCode }: OperatorContext,
): Promise<void> {
  const deadline = clock.monotonic() + wait
  const print = (line: string): void => {
    if (json !== true) say(printable(line))
  }
  let result = await faultTolerance(sluice)
  for (let shown = ''; !result.tolerant && clock.monotonic() < deadline;) {
    const reasons = result.reasons.join(' ')
    if (reasons !== shown) print(`Waiting: ${reasons}`)
    shown = reasons
    await delay(POLL_MS)
    result = await faultTolerance(sluice)
  }
  if (json === true) say(jsonText(result))
  print(
    result.tolerant
      ? 'The cluster can survive the loss of any one machine.'
      : `The cluster may not survive the loss of one machine. ${result.reasons.join(' ')}`,
  )
  if (!result.tolerant) setExitCode(1)
}

async function faultTolerance(sluice: Pick<Sluice, 'request'>): Promise<FaultTolerance> {
  try {
    return ((await sluice.request('GET', '/overview')) as ResponseOf<'getOverview'>).fault_tolerance
  } catch (error) {
    if (!(error instanceof SluiceError) || !error.retriable) throw error
    return { tolerant: false, reasons: [`Could not check the cluster: ${networkReason(error)}`] }
  }
}
