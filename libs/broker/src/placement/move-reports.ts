import { hasFeature } from '@sluice/domain'
import type { MetadataCommand, MoveReport } from '@sluice/metadata'

const REPORTS_PER_COMMAND = 256
/** Below feature level 10, each report is a command, and this many are in flight. */
const COMMANDS_AT_ONCE = 32

/** Tells the metadata leader how replica moves have progressed, in as few commands as the feature level allows. */
export async function sendReports(
  reports: readonly MoveReport[],
  metadata: { readonly featureLevel: number; readonly propose: (command: MetadataCommand) => Promise<void> },
): Promise<void> {
  const isBulk = hasFeature(metadata.featureLevel, 'bulkMoves')
  const count = isBulk ? REPORTS_PER_COMMAND : COMMANDS_AT_ONCE
  for (let first = 0; first < reports.length; first += count) {
    const some = reports.slice(first, first + count)
    await Promise.all((isBulk ? [combined(some)] : some).map((command) => metadata.propose(command)))
  }
}

function combined(reports: readonly MoveReport[]): MetadataCommand {
  const done = []
  const settled = []
  const dropped = []
  for (const report of reports) {
    const { groupId } = report
    if (report.kind === 'replica-dropped') dropped.push({ groupId, brokerId: report.brokerId })
    else if (report.kind === 'move-done') done.push({ groupId, moveId: report.moveId })
    else settled.push({ groupId, moveId: report.moveId })
  }
  return { kind: 'report-moves', at: reports[0]!.at, done, settled, dropped }
}
