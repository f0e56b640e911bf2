import { counted, durationText } from '../../../terminal/amount-text.js'
import type { BrokerReport } from './broker-report.js'
import type { CheckResult, Finding } from './finding.js'

/** Leases, retention and the time after which a broker counts as dead go by these clocks. */
const SKEW_MS_MAX = 2000

/** Compares the clocks of the brokers with that of this machine. */
export function checkClock(brokers: readonly BrokerReport[]): CheckResult {
  const findings: Finding[] = []
  let compared = 0
  for (const { name, view, address, answer } of brokers) {
    if (typeof answer === 'string' || answer.clock === undefined) continue
    compared++
    const { min, max } = answer.clock
    // Only what is certain counts: answers take their time, and tell whole seconds.
    const aheadMs = min > SKEW_MS_MAX ? min : max < -SKEW_MS_MAX ? max : 0
    if (aheadMs === 0) continue
    findings.push({
      code: 'clock-skew',
      subject: view === undefined ? address : `broker/${view.broker_id}`,
      problem: `The clock of ${name} is ${durationText(Math.abs(aheadMs))} ${aheadMs > 0 ? 'ahead of' : 'behind'} that of this machine.`,
      remedy: 'Let a time service such as chrony or systemd-timesyncd set the clock of every machine.',
    })
  }
  return {
    findings,
    isSkipped: compared === 0,
    summary:
      compared === 0
        ? 'no broker to compare with'
        : `${counted(compared, 'broker')} within 2 s of this machine`,
  }
}
