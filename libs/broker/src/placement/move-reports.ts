import type { MetadataCommand, MoveReport } from '@sluice/metadata'

const REPORTS_PER_COMMAND = 256

/** Tells the metadata leader how replica moves have progressed. */
export async function sendReports(
  reports: readonly MoveReport[],
  propose: (command: MetadataCommand) => Promise<void>,
): Promise<void> {
  for (let first = 0; first < reports.length; first += REPORTS_PER_COMMAND)
    await propose(combined(reports.slice(first, first + REPORTS_PER_COMMAND)))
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
