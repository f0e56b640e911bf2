import { messageOf } from '@sluice/foundation'
import { type Command, InvalidArgumentError } from 'commander'
import { table } from '../../terminal/text-table.js'
import { counted } from '../../terminal/amount-text.js'
import { brokerRows } from './broker-rows.js'
import { livenessOf } from './broker-view.js'
import { type ClusterView, readClusterView } from './cluster-view.js'
import { interruptible, type OperatorContext } from './operator-context.js'
import { poll, progressText } from './plan-progress.js'
import { jsonText } from '../../terminal/printable.js'
import { countUpTo, parseDuration } from './quantity.js'
import { remoteCommand } from './remote-command.js'
import type { ScreenLine } from '../../terminal/screen.js'
import { lagText } from './lag-text.js'

interface WatchFlags {
  readonly interval?: number
  readonly count?: number
}

const INTERVAL_MS = { min: 500, max: 3_600_000, usual: 2000 }
const COUNT_MAX = 1_000_000
/** Maximum number of output rows. A smaller terminal lowers the limit. */
const ROWS_MAX = 100

export function addWatchCommand(program: Command, context: OperatorContext): void {
  const { say, screen } = context
  const watch = program
    .command('watch')
    .description('show a live view of brokers, partitions, leaders and consumer lag until Ctrl-C')
    .option('--interval <time>', 'refresh interval, such as 500ms or 10s (default: 2s)', parseInterval)
    .option('--count <number>', 'exit after this many refreshes', countUpTo(COUNT_MAX))
  remoteCommand<WatchFlags>(
    watch,
    context,
    async (sluice, { interval = INTERVAL_MS.usual, count = Number.POSITIVE_INFINITY, json }) => {
      let last: ClusterView | undefined
      let looks = 0
      const look = async (): Promise<true | undefined> => {
        try {
          const view = await readClusterView(sluice, context)
          if (json === true) say(jsonText({ ...view, at: new Date(view.at).toISOString() }, 0))
          else screen.draw(viewLines(view, last, Math.min(screen.rows, ROWS_MAX)))
          last = view
        } catch (error) {
          // Fail if the first refresh fails. Later failures are displayed, since the cluster may come back.
          if (last === undefined) throw error
          if (json !== true) screen.draw([{ text: messageOf(error), isAlarm: true }])
        }
        looks++
        return looks >= count ? true : undefined
      }
      try {
        await interruptible(context, (signal) => poll(look, signal, interval))
      } finally {
        screen.close()
      }
    },
  )
}

/**
 * Formats the cluster's state as the lines of the `sluice watch` screen.
 * @param last the state at the previous refresh, from which publish rates are computed
 */
export function viewLines(
  view: ClusterView,
  last: ClusterView | undefined,
  rowsMax: number,
): readonly ScreenLine[] {
  const { brokers, partitions, groups, plan } = view
  const isDown = brokers.map((broker) => livenessOf(broker) !== 'alive')
  const unled = partitions.filter(({ leader }) => leader === null).length
  const downCount = isDown.filter(Boolean).length
  const summary = [
    new Date(view.at).toISOString(),
    downCount === 0
      ? `${counted(brokers.length, 'broker')} alive`
      : `${downCount} of ${counted(brokers.length, 'broker')} down`,
    `${counted(partitions.length, 'partition')}${unled === 0 ? '' : `, ${unled} WITHOUT A LEADER`}`,
  ].join('   ')
  const top: readonly ScreenLine[] = [
    { text: summary, isAlarm: downCount + unled > 0 },
    ...(plan === null ? [] : [{ text: progressText(plan) }]),
    { text: '' },
    ...lines(brokerRows(brokers), (row) => isDown[row] === true),
  ]
  const groupLines = groups.length === 0 ? [] : [{ text: '' }, ...lines(groupRows(view))]
  // If the screen is too small for everything, the groups get the lower half.
  const room = Math.max(rowsMax - top.length - 1, 4)
  const groupRoom = Math.min(groupLines.length, Math.max(Math.floor(room / 2), room - partitions.length - 1))
  return [
    ...top,
    ...(partitions.length === 0 ? [] : [{ text: '' }]),
    ...cut(
      lines(partitionRows(view, last), (row) => partitions[row]?.leader === null),
      room - groupRoom,
    ),
    ...cut(groupLines, groupRoom),
  ]
}

function partitionRows(
  { partitions, at }: ClusterView,
  last: ClusterView | undefined,
): readonly (readonly string[])[] {
  if (partitions.length === 0) return []
  const before = new Map(last?.partitions.map(({ name, end }) => [name, end]))
  const seconds = (at - (last?.at ?? at)) / 1000
  const rateOf = (name: string, end: number): string => {
    const known = before.get(name)
    return known === undefined || seconds <= 0 ? '-' : String(Math.round(Math.max(end - known, 0) / seconds))
  }
  return [
    ['partition', 'leader', 'messages', 'msg/s'],
    ...partitions.map(({ name, leader, messages, end }) => [
      name,
      leader === null ? 'none' : `broker ${leader}`,
      String(messages),
      rateOf(name, end),
    ]),
  ]
}

function groupRows({ groups }: ClusterView): readonly (readonly string[])[] {
  const rows = groups
    .toSorted((a, b) => b.lag - a.lag)
    .map(({ group, topic, ...lag }) => [group, topic, lagText(lag)])
  return [['group', 'topic', 'lag'], ...rows]
}

/**
 * Formats table rows as screen lines.
 * @param isAlarm whether to highlight a row; index 0 is the first row after the heading
 */
function lines(
  rows: readonly (readonly string[])[],
  isAlarm: (row: number) => boolean = () => false,
): readonly ScreenLine[] {
  if (rows.length === 0) return []
  return table(rows).map((text, i) => ({
    text,
    isAlarm: i > 0 && isAlarm(i - 1),
  }))
}

function cut(all: readonly ScreenLine[], max: number): readonly ScreenLine[] {
  return all.length <= max ? all : [...all.slice(0, max - 1), { text: `and ${all.length - max + 1} more` }]
}

function parseInterval(text: string): number {
  const ms = parseDuration(text)
  if (ms >= INTERVAL_MS.min && ms <= INTERVAL_MS.max) return ms
  throw new InvalidArgumentError('It must be from 500ms to 1h.')
}
