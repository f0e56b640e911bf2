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
      'spreads replicas and leaders evenly over the brokers, and shows how far it is; Ctrl-C leaves the moves running',
    )
    .option('--dry-run', 'shows what would move, and changes nothing')
    .addOption(
      new Option('--cancel', 'calls the running plan off; a broker that was being removed stays').conflicts(
        'dryRun',
      ),
    )
  remoteCommand<RebalanceFlags>(rebalance, context, async (sluice, { dryRun, cancel, json }) => {
    if (cancel === true) {
      const plan = (await sluice.request('DELETE', '/rebalance')) as unknown as Plan
      say(json === true ? jsonText(plan) : `Plan ${plan.rebalance_id} is called off.`)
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
        // The next plan begins only when this one has ended.
        if (plan?.rebalance_id !== id) return plan
        tell(progressText(plan))
        return isOver(plan) ? plan : undefined
      }, signal),
    )
    if (json === true) say(jsonText(ended ?? begun))
    else if (ended === undefined) say(`Plan ${id} goes on. "sluice rebalance --cancel" calls it off.`)
    else if (ended.rebalance_id !== id)
      say(`Plan ${id} has ended. "sluice events --subject plan/${id}" says how.`)
    else if (ended.state !== 'done') say(shortfallText(ended))
    if (ended?.rebalance_id === id && ended.state !== 'done') setExitCode(1)
  })
}

function summaryOf({ moves_total: total, bytes, expected_ms: ms }: Plan, isDryRun: boolean): string {
  if (total === 0) return 'Replicas and leaders are spread evenly: nothing moves.'
  const verb = isDryRun ? 'would take' : 'take'
  const amount = `${counted(total, 'move')} ${verb} about ${durationText(ms)} and copy ${bytesText(bytes)}.`
  return isDryRun ? `${amount} Nothing was changed.` : amount
}
