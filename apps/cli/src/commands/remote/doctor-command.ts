import type { Command } from 'commander'
import { readSettings } from '../../settings/settings.js'
import { counted } from '../../terminal/amount-text.js'
import { STRICT_HELP } from './cluster-health.js'
import { withExpiredCertificates } from './doctor/check-certificates.js'
import { type DoctorFlags, examine } from './doctor/examine.js'
import { type CheckName, type CheckResult, CHECKS } from './doctor/finding.js'
import type { OperatorContext } from './operator-context.js'
import { jsonText, printable } from '../../terminal/printable.js'
import { localDirectory, remoteCommand } from './remote-command.js'

const DOCTOR_EXIT = { well: 0, faults: 1, unchecked: 2 } as const

export function addDoctorCommand(program: Command, context: OperatorContext): void {
  const { say, env, setExitCode } = context
  const doctor = program
    .command('doctor')
    .description(
      'diagnose problems with a cluster and its machine, and suggest fixes; changes nothing; ' +
        'exits with 1 if it finds a fault, or with 2 if it finds none but could not check everything',
    )
    .option('--strict', STRICT_HELP)
    .option('--broker <host:port...>', 'also query these brokers, for a cluster that cannot list its brokers')
  remoteCommand<DoctorFlags>(doctor, context, async (sluice, flags) => {
    const dataDir = localDirectory(flags, env)
    const settings = dataDir === undefined ? undefined : readSettings(env, { dataDir })
    const examined = await examine(sluice, settings, context, flags)
    const results =
      settings === undefined
        ? examined
        : { ...examined, health: withExpiredCertificates(examined.health, env, context.clock.now()) }
    const faultCount = CHECKS.reduce((sum, name) => sum + results[name].findings.length, 0)
    const uncheckedCount = CHECKS.reduce((sum, name) => sum + (results[name].unchecked?.length ?? 0), 0)
    if (flags.json === true) say(jsonText(reportOf(results)))
    else {
      for (const name of CHECKS) tell(name, results[name], context)
      say(faultCount === 0 ? 'No faults found.' : `${counted(faultCount, 'fault')} found.`)
    }
    if (faultCount > 0) setExitCode(DOCTOR_EXIT.faults)
    else if (uncheckedCount > 0) setExitCode(DOCTOR_EXIT.unchecked)
  })
}

function reportOf(results: Readonly<Record<CheckName, CheckResult>>): object {
  return {
    findings: CHECKS.flatMap((check) => results[check].findings.map((finding) => ({ check, ...finding }))),
    warnings: CHECKS.flatMap((check) =>
      (results[check].warnings ?? []).map((warning) => ({ check, ...warning })),
    ),
    unchecked: CHECKS.flatMap((check) => results[check].unchecked ?? []),
    checks: CHECKS.map((check) => ({ check, result: resultOf(results[check]) })),
  }
}

function resultOf({ findings, isSkipped }: CheckResult): 'ok' | 'fault' | 'skipped' {
  if (findings.length > 0) return 'fault'
  return isSkipped === true ? 'skipped' : 'ok'
}

function tell(name: CheckName, result: CheckResult, { say, alarm }: OperatorContext): void {
  const { findings, summary, isSkipped, warnings = [], unchecked = [] } = result
  const title = name.replace('-', ' ').padEnd(11)
  if (findings.length + warnings.length === 0)
    say(`${title} ${isSkipped === true ? '-' : 'ok'}`.padEnd(19) + printable(summary))
  for (const { code, problem, remedy } of findings) {
    alarm(`${title} FAULT  ${printable(problem)} [${code}]`)
    say(`${' '.repeat(19)}${printable(remedy)}`)
  }
  for (const { code, problem, remedy } of warnings) {
    say(`${title} WARN   ${printable(problem)} [${code}]`)
    say(`${' '.repeat(19)}${printable(remedy)}`)
  }
  for (const line of unchecked) say(`${title} ?      ${printable(line)}`)
}
