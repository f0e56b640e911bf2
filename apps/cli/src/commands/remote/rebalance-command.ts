import { type Command, Option } from 'commander'
import { bytesText, counted, durationText } from '../../terminal/amount-text.js'
import { interruptible, type OperatorContext } from './operator-context.js'
import {
  isOver,
  moveLines,
  newestPlan,
  onChange,
  type Plan,
  poll,
  progressText,
  shortfallText,
} from './plan-progress.js'
import { remoteCommand } from './remote-command.js'
import { jsonText } from '../../terminal/printable.js'

interface RebalanceFlags {
  readonly dryRun?: true
  readonly cancel?: true
}

export function addRebalanceCommand(program: Command, context: OperatorContext): void {
  const { say, setExitCode } = context
  const rebalance = program
    .command('rebalance')
    .description(
      'spread replicas and leaders evenly over the brokers, and show the progress; the rebalance continues after Ctrl-C',
    )
    .option('--dry-run', 'show the planned moves without changing anything')
    .addOption(
      new Option(
        '--cancel',
        'cancel the running rebalance; a broker that was being removed stays in the cluster',
      ).conflicts('dryRun'),
    )
  remoteCommand<RebalanceFlags>(rebalance, context, async (sluice, { dryRun, cancel, json }) => {
    if (cancel === true) {
      const plan = (await sluice.request('DELETE', '/rebalance')) as unknown as Plan
      say(json === true ? jsonText(plan) : `Plan ${plan.rebalance_id} is cancelled.`)
      return
    }
    const begun = (await sluice.request('POST', '/rebalance', {
      dry_run: dryRun === true,
    })) as unknown as Plan
    if (json !== true) {
      for (const line of moveLines(begun.moves)) say(line)
      say(summaryOf(begun, dryRun === true))
    }
    if (dryRun === true || begun.moves_total === 0) {
      if (json === true) say(jsonText(begun))
      return
    }
    const tell = onChange(json === true ? () => undefined : say)
    const id = begun.rebalance_id
    const ended = await interruptible(context, (signal) =>
      poll(async () => {
        const plan = await newestPlan(sluice)
        // Plans run one at a time, so a newer plan means that this one has finished.
        if (plan?.rebalance_id !== id) return plan
        tell(progressText(plan))
        return isOver(plan) ? plan : undefined
      }, signal),
    )
    if (json === true) say(jsonText(ended ?? begun))
    else if (ended === undefined) say(`Plan ${id} is still running. "sluice rebalance --cancel" cancels it.`)
    else if (ended.rebalance_id !== id)
      say(`Plan ${id} has finished. "sluice events --subject plan/${id}" shows the result.`)
    else if (ended.state !== 'done') say(shortfallText(ended))
    if (ended?.rebalance_id === id && ended.state !== 'done') setExitCode(1)
  })
}

function summaryOf({ moves_total: total, bytes, expected_ms: ms }: Plan, isDryRun: boolean): string {
  if (total === 0) return 'Replicas and leaders are already balanced: there is nothing to move.'
  const verb = isDryRun ? 'would take' : 'will take'
  const amount = `${counted(total, 'move')} ${verb} about ${durationText(ms)} and copy ${bytesText(bytes)}.`
  return isDryRun ? `${amount} Nothing was changed.` : amount
}
