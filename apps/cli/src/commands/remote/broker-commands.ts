import { type Sluice, SluiceError } from '@sluice/client'
import { delay } from '@sluice/foundation'
import { type Command, InvalidArgumentError } from 'commander'
import { QUORUM_REMEDY } from '../../recovery/quorum-remedy.js'
import { counted } from '../../terminal/amount-text.js'
import { brokerRows } from './broker-rows.js'
import { type BrokerView, listBrokers } from './broker-view.js'
import { addMaintenanceCommand } from './maintenance-command.js'
import { interruptible, type OperatorContext } from './operator-context.js'
import {
  failedMoves,
  isOver,
  isOverdue,
  moveLines,
  newestPlan,
  onChange,
  type Plan,
  poll,
  progressText,
  shortfallText,
} from './plan-progress.js'
import { printRows, remoteCommand } from './remote-command.js'
import { brokerText, checkLiveMajority, findBroker, isLeaving, stallWarning } from './removal-checks.js'
import { strandedText } from './stranded-partitions.js'
import { jsonText } from '../../terminal/printable.js'

const RECHECK_MS = 1000

interface Address {
  readonly host: string
  readonly port: number
}

export function addBrokerCommands(broker: Command, context: OperatorContext): void {
  const { say } = context

  const list = broker.command('list').description('list the brokers of the cluster')
  remoteCommand(list, context, async (sluice, flags) => {
    const response = await sluice.request('GET', '/brokers')
    printRows(context, flags, { rows: brokerRows(response['brokers'] as readonly BrokerView[]), response })
  })

  const add = broker
    .command('add')
    .description(
      'add a running, waiting broker to the cluster; replicas are rebalanced onto it automatically',
    )
    .argument('<host:port>', 'address at which the other brokers reach the new broker', parseAddress)
  remoteCommand<object, [Address]>(add, context, async (sluice, flags, address) => {
    const response = await sluice.request('POST', '/broker', address)
    const text = `Broker ${String(response['broker_id'])} has joined the cluster. Replicas are moving to it; "sluice watch" shows the progress.`
    say(flags.json === true ? jsonText(response) : text)
  })

  const remove = broker
    .command('remove')
    .description(
      'move all replicas off a broker, then remove it from the cluster; the removal continues after Ctrl-C',
    )
    .argument('<broker>', 'id, host or host:port of the broker')
    .option('--force', 'remove the broker even if partitions fall below their replication factor')
  remoteCommand<{ readonly force?: true }, [string]>(remove, context, async (sluice, flags, name) => {
    const progress = flags.json === true ? () => undefined : say
    if (!(await sluice.isReady()))
      progress('The cluster is not ready. Trying the removal, which needs a quorum.')
    const broker = await startRemoval(sluice, name, { isForced: flags.force === true, say: progress }).catch(
      throwWithRemedy,
    )
    const isRemoved = await followRemoval(sluice, broker, { context, say: progress })
    if (flags.json === true) say(jsonText({ broker_id: broker.broker_id, removed: isRemoved }))
  })

  addMaintenanceCommand(broker, context)
}

async function startRemoval(
  sluice: Sluice,
  name: string,
  { isForced, say }: { readonly isForced: boolean; readonly say: (line: string) => void },
): Promise<BrokerView> {
  const tell = onChange(say)
  for (;;) {
    const brokers = await listBrokers(sluice)
    const broker = findBroker(brokers, name)
    const reasonToWait = checkLiveMajority(brokers, broker)
    if (reasonToWait === undefined) {
      await sluice.request('DELETE', `/broker/${broker.broker_id}`, { force: isForced })
      return broker
    }
    tell(reasonToWait)
    await delay(RECHECK_MS)
  }
}

function throwWithRemedy(cause: unknown): never {
  if (!(cause instanceof SluiceError)) throw cause
  if (cause.code === 'NOT_ENOUGH_BROKERS')
    throw new Error(
      `${cause.message}. First add a broker, for example with "sluice start --join" on a new machine, or use --force to continue with fewer replicas.`,
      { cause },
    )
  if (cause.code === 'NO_QUORUM' || cause.code === 'TIMEOUT')
    throw new Error(`${cause.message}. A removal needs a quorum. ${QUORUM_REMEDY}.`, { cause })
  throw cause
}

/**
 * Prints the progress while a broker's replicas move to other brokers.
 * @returns true if the broker has been removed, false if the command was interrupted while the removal continues
 */
async function followRemoval(
  sluice: Sluice,
  broker: BrokerView,
  { context, say }: { readonly context: OperatorContext; readonly say: (line: string) => void },
): Promise<boolean> {
  const id = broker.broker_id
  say(
    `Moving ${counted(broker.replicas, 'replica')} off ${brokerText(broker)}. The broker is removed when it has none left.`,
  )
  const warn = onChange(say)
  const tell = onChange(say)
  const explain = onChange(say)
  let shownPlan: number | undefined
  const end = await interruptible(context, (signal) =>
    poll(async () => {
      const brokers = await listBrokers(sluice)
      const now = brokers.find(({ broker_id: its }) => its === id)
      if (now === undefined) return 'removed'
      if (!isLeaving(now)) return 'stays'
      const warning = stallWarning(brokers, now)
      if (warning !== undefined) warn(warning)
      const plan = await newestPlan(sluice)
      if (plan?.reason === 'broker-removed' && plan.broker_id === id) {
        if (shownPlan !== plan.rebalance_id) for (const line of moveLines(plan.moves)) say(line)
        shownPlan = plan.rebalance_id
        tell(removalProgress(plan))
      } else if (plan !== undefined && !isOver(plan))
        tell(`Waiting for rebalance plan ${plan.rebalance_id} to finish.`)
      if (plan === undefined || isOver(plan) || isOverdue(plan)) {
        const obstacle = await strandedText(sluice, brokers, now)
        if (obstacle !== undefined) explain(obstacle)
      }
      return undefined
    }, signal),
  )
  if (end === 'stays') throw new Error(`Broker ${id} stays in the cluster: its removal was cancelled.`)
  if (end === undefined)
    say(
      `The removal of broker ${id} continues. "sluice broker list" shows the broker until it is removed, and "sluice rebalance --cancel" cancels the removal.`,
    )
  else say(`Broker ${id} is removed. You can stop its process.`)
  return end === 'removed'
}

function removalProgress(plan: Plan): string {
  if (plan.state !== 'incomplete') return progressText(plan)
  return `${shortfallText(plan)}${failedMoves(plan).count > 0 ? ' The cluster will retry.' : ''}`
}

/** Parses an address such as `127.0.0.1:7004`, `broker-4.example:7001` or `[::1]:7004`. */
function parseAddress(text: string): Address {
  const [, bracketed, plain, digits] = /^(?:\[([0-9a-f:.]+)\]|([^\s:/@[\]]+)):([0-9]{1,5})$/i.exec(text) ?? []
  const host = bracketed ?? plain
  const port = Number(digits)
  if (host !== undefined && port >= 1 && port <= 65_535) return { host, port }
  throw new InvalidArgumentError('It must be a host and port, such as 127.0.0.1:7004.')
}
