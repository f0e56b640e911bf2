import { type Sluice, SluiceError } from '@sluice/client'
import { type Clock, delay, networkReason } from '@sluice/foundation'
import { type Command, InvalidArgumentError } from 'commander'
import { counted, durationText } from '../../terminal/amount-text.js'
import { jsonText } from '../../terminal/printable.js'
import { type BrokerView, listBrokers, livenessOf } from './broker-view.js'
import type { OperatorContext } from './operator-context.js'
import { parseDuration } from './quantity.js'
import { remoteCommand } from './remote-command.js'
import { brokerText } from './removal-checks.js'

interface MaintenanceFlags {
  readonly off?: true
  /** In milliseconds. */
  readonly wait?: number
}

interface Goal {
  readonly id: number
  readonly enabled: boolean
}

const POLL_MS = 250

export function addMaintenanceCommand(broker: Command, context: OperatorContext): void {
  const { say, notice, clock } = context
  const maintenance = broker
    .command('maintenance')
    .description(
      'transfer partition leadership away from a broker before you stop it; the broker keeps its replicas',
    )
    .argument('<id>', 'id of the broker', parseId)
    .option('--off', 'end maintenance, so that the broker leads partitions again')
    .option(
      '--wait <duration>',
      'wait up to this long, such as 5m, until the leaderships have moved, and exit with 1 otherwise',
      parseDuration,
    )
  remoteCommand<MaintenanceFlags, [number]>(maintenance, context, async (sluice, { off, wait, json }, id) => {
    const enabled = off !== true
    const response = await sluice.request('POST', `/broker/${id}/maintenance`, { enabled })
    if (wait !== undefined) await waitForLeaders(sluice, { id, enabled }, wait, clock)
    say(json === true ? jsonText(response) : resultText({ id, enabled }, wait !== undefined))
    if (!enabled) return
    const warning = await listBrokers(sluice).then((brokers) => stopWarning(brokers, id), uncheckedWarning)
    if (warning !== undefined) notice(warning)
  })
}

/** Warns if another broker with replicas is down, so that stopping this one can cost partitions their quorum. */
function stopWarning(brokers: readonly BrokerView[], id: number): string | undefined {
  const down = brokers.filter(
    (one) => one.broker_id !== id && one.replicas > 0 && livenessOf(one) !== 'alive',
  )
  if (down.length === 0) return undefined
  return `It is not safe to stop broker ${id} while ${down.map(brokerText).join(' and ')} ${down.length === 1 ? 'is' : 'are'} down: partitions that they share can lose their quorum, and have no leader. First restart what is down, and wait for "sluice health --fault-tolerant --wait 10m".`
}

/** Maintenance has begun, so a failed check does not fail the command. */
function uncheckedWarning(error: unknown): string {
  return `Could not check whether it is safe to stop the broker: ${networkReason(error)}. See "sluice health".`
}

function resultText({ id, enabled }: Goal, hasWaited: boolean): string {
  if (!enabled)
    return `Broker ${id} has left maintenance and ${hasWaited ? 'leads its' : 'will lead'} partitions again.`
  return hasWaited
    ? `Broker ${id} has transferred its leaderships.`
    : `Broker ${id} is transferring its leaderships. You can stop it when "sluice broker list" shows that it leads no partitions.`
}

/** @throws Error if the leaderships have not moved in time */
async function waitForLeaders(sluice: Sluice, goal: Goal, waitMs: number, clock: Clock): Promise<void> {
  const deadline = clock.monotonic() + waitMs
  for (;;) {
    const obstacle = await listBrokers(sluice).then((brokers) => obstacleOf(brokers, goal), failureText)
    if (obstacle === undefined) return
    if (clock.monotonic() >= deadline) {
      const undo = goal.enabled
        ? ` To end maintenance, run "sluice broker maintenance ${goal.id} --off".`
        : ''
      throw new Error(`The leaderships have not moved within ${durationText(waitMs)}. ${obstacle}${undo}`)
    }
    await delay(POLL_MS)
  }
}

function failureText(error: unknown): string {
  if (!(error instanceof SluiceError) || !error.retriable) throw error
  return `Could not check the brokers: ${networkReason(error)}.`
}

/**
 * Says why the leaderships have not moved yet, or returns undefined if they have.
 * @throws Error if another command has changed the broker's state
 */
export function obstacleOf(brokers: readonly BrokerView[], { id, enabled }: Goal): string | undefined {
  const broker = brokers.find(({ broker_id: its }) => its === id)
  if (broker?.state !== (enabled ? 'maintenance' : 'active'))
    throw new Error(`The state of broker ${id} was changed to ${broker?.state ?? 'removed'} meanwhile.`)
  const { leads, preferred } = broker
  if (enabled) {
    if (leads !== null && leads > 0)
      return `Broker ${id} still leads ${counted(leads, 'partition')}. Each needs an in-sync replica on a healthy broker that is not in maintenance.`
    if (broker.leads_metadata === true) return `Broker ${id} still leads the metadata.`
  } else if (leads === null) return `Broker ${id} does not respond.`
  else if (leads < preferred)
    return `Broker ${id} leads ${leads} of its ${counted(preferred, 'partition')}. It may be catching up; see "sluice health".`
  // A broker that has stepped down, or does not respond, has no successor until an election is won.
  const unledCount = brokers.reduce((sum, one) => sum + one.preferred - (one.leads ?? 0), 0)
  return unledCount > 0 ? `No leader is known for ${counted(unledCount, 'partition')}.` : undefined
}

function parseId(text: string): number {
  if (/^[1-9][0-9]{0,9}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('It must be a broker id, such as 2.')
}
