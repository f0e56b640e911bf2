import type { Sluice } from '@sluice/client'
import { type Command, InvalidArgumentError } from 'commander'
import { counted } from '../../terminal/amount-text.js'
import { brokerRows } from './broker-rows.js'
import { type BrokerView, listBrokers } from './broker-view.js'
import { interruptible, type OperatorContext } from './operator-context.js'
import {
  isOver,
  moveLines,
  newestPlan,
  onChange,
  poll,
  progressText,
  shortfallText,
} from './plan-progress.js'
import { printRows, remoteCommand } from './remote-command.js'
import { jsonText } from '../../terminal/printable.js'

interface Address {
  readonly host: string
  readonly port: number
}

/** @param broker the command `sluice broker`, which runs a broker itself */
export function addBrokerCommands(broker: Command, context: OperatorContext): void {
  const { say } = context

  const list = broker.command('list').description('lists the brokers of the cluster')
  remoteCommand(list, context, async (sluice, flags) => {
    const answer = await sluice.request('GET', '/brokers')
    printRows(context, flags, { rows: brokerRows(answer['brokers'] as readonly BrokerView[]), answer })
  })

  const add = broker
    .command('add')
    .description(
      'adds a broker that runs and waits to be added; it gets its share of the partitions by itself',
    )
    .argument('<host:port>', 'address of the broker, as the other brokers reach it', parseAddress)
  remoteCommand<object, [Address]>(add, context, async (sluice, flags, address) => {
    const answer = await sluice.request('POST', '/broker', address)
    const text = `Broker ${String(answer['broker_id'])} is part of the cluster. Replicas move to it now; "sluice watch" shows how far that is.`
    say(flags.json === true ? jsonText(answer) : text)
  })

  const remove = broker
    .command('remove')
    .description(
      'moves everything off a broker, then takes it out of the cluster, and shows how far that is; Ctrl-C leaves the removal running',
    )
    .argument('<id>', 'number of the broker', parseId)
    .option('--force', 'also when partitions have fewer replicas afterwards than their topic asks for')
  remoteCommand<{ readonly force?: true }, [number]>(remove, context, async (sluice, flags, id) => {
    const isRemoved = await removeBroker(sluice, id, {
      isForced: flags.force === true,
      context,
      say: flags.json === true ? () => undefined : say,
    })
    if (flags.json === true) say(jsonText({ broker_id: id, removed: isRemoved }))
  })

  const maintenance = broker
    .command('maintenance')
    .description('has a broker hand its leaderships over before it is stopped; it keeps its replicas')
    .argument('<id>', 'number of the broker', parseId)
    .option('--off', 'ends the maintenance: the broker takes its leaderships again')
  remoteCommand<{ readonly off?: true }, [number]>(maintenance, context, async (sluice, flags, id) => {
    const answer = await sluice.request('POST', `/broker/${id}/maintenance`, { enabled: flags.off !== true })
    const text =
      flags.off === true
        ? `Broker ${id} takes its leaderships again.`
        : `Broker ${id} hands its leaderships over. It may be stopped when "sluice broker list" shows that it leads nothing.`
    say(flags.json === true ? jsonText(answer) : text)
  })
}

/** @returns true once the broker is out of the cluster, false when it is still on its way */
async function removeBroker(
  sluice: Sluice,
  id: number,
  options: {
    readonly isForced: boolean
    readonly context: OperatorContext
    readonly say: (line: string) => void
  },
): Promise<boolean> {
  const { isForced, say, context } = options
  const broker = (await listBrokers(sluice)).find(({ broker_id: its }) => its === id)
  await sluice.request('DELETE', `/broker/${id}`, { force: isForced })
  say(
    `Broker ${id} gives away ${counted(broker?.replicas ?? 0, 'replica')}, and is removed when nothing is left on it.`,
  )
  const tell = onChange(say)
  let shownPlan: number | undefined
  const end = await interruptible(context, (signal) =>
    poll(async () => {
      const now = (await listBrokers(sluice)).find(({ broker_id: its }) => its === id)
      if (now === undefined) return 'removed'
      if (now.state !== 'removing' && now.state !== 'evicted') return 'stays'
      const plan = await newestPlan(sluice)
      if (plan?.reason !== 'broker-removed' || plan.broker_id !== id) {
        if (plan !== undefined && !isOver(plan)) tell(`Plan ${plan.rebalance_id} has to end first.`)
        return undefined
      }
      if (shownPlan !== plan.rebalance_id) for (const line of moveLines(plan.moves)) say(line)
      shownPlan = plan.rebalance_id
      tell(progressText(plan))
      if (plan.state === 'incomplete') tell(`${shortfallText(plan)} The cluster tries again.`)
      return undefined
    }, signal),
  )
  if (end === 'stays') throw new Error(`Broker ${id} stays in the cluster: its removal was called off.`)
  if (end === undefined)
    say(
      `The removal of broker ${id} goes on. "sluice broker list" shows the broker until it is gone, and "sluice rebalance --cancel" keeps it.`,
    )
  else say(`Broker ${id} is removed. Its process may be stopped.`)
  return end === 'removed'
}

function parseId(text: string): number {
  if (/^[1-9][0-9]{0,9}$/.test(text)) return Number(text)
  throw new InvalidArgumentError('It must be the number of a broker, such as 2.')
}

/** `127.0.0.1:7004`, `broker-4.example:7001` or `[::1]:7004` */
function parseAddress(text: string): Address {
  const [, bracketed, plain, digits] = /^(?:\[([0-9a-f:.]+)\]|([^\s:/@[\]]+)):([0-9]{1,5})$/i.exec(text) ?? []
  const host = bracketed ?? plain
  const port = Number(digits)
  if (host !== undefined && port >= 1 && port <= 65_535) return { host, port }
  throw new InvalidArgumentError('It must be an address with its port, such as 127.0.0.1:7004.')
}
