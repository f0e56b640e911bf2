import { readFileSync, writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline/promises'
import { decodeText, messageOf, networkReason } from '@sluice/foundation'
import type { BrokerFetch } from './broker-fetch.js'
import { isMachineDirectory } from '../data-directory/cluster-file.js'
import { noteGivenUp } from '../supervisor/given-up.js'
import { applyPlan } from '../recovery/apply.js'
import { BrokerClient } from '../recovery/broker-client.js'
import { createPlan, parsePlan, RecoveryError, type RecoveryPlan, type Survivor } from '../recovery/plan.js'
import { describePlan } from '../recovery/plan-text.js'
import { checkTransactions } from '../recovery/torn-transactions.js'
import { brokerAddresses } from './status-command.js'

export interface RecoverPlanOptions {
  /** If `brokers` is empty, the survivors are the brokers that run from this directory. */
  readonly dataDirectory: string
  /** Addresses of the surviving brokers, such as `127.0.0.1:7001`. */
  readonly brokers: readonly string[]
  /** By default the file is named after the plan's id. */
  readonly file: string | undefined
  readonly fetchBroker: BrokerFetch
}

export async function recoverPlan({
  dataDirectory,
  brokers,
  file,
  fetchBroker,
}: RecoverPlanOptions): Promise<readonly string[]> {
  if (brokers.length === 0 && isMachineDirectory(dataDirectory))
    throw new RecoveryError(
      `name every surviving broker with --broker; this cluster's brokers are ${brokerAddresses(dataDirectory).join(' ')}`,
    )
  const addresses = brokers.length > 0 ? brokers : brokerAddresses(dataDirectory)
  const client = new BrokerClient(fetchBroker)
  const survivors: Survivor[] = []
  for (const address of addresses)
    try {
      survivors.push({ address, view: await client.view(address) })
    } catch (error) {
      throw new RecoveryError(`the broker at ${address} does not respond: ${networkReason(error)}`, {
        cause: error,
      })
    }
  const plan = createPlan(survivors, new Date())
  const path = file ?? `sluice-recovery-${plan.id}.json`
  writePlan(path, plan)
  return [
    ...describePlan(plan),
    ...(await checkTransactions(plan, client)).lines,
    '',
    `Nothing was changed. The plan is in ${path}. To apply it, run:`,
    `  sluice recover apply --plan ${path} --confirm ${plan.id}`,
  ]
}

/** Never overwrites a file, because it may hold a partly applied plan. */
function writePlan(path: string, plan: RecoveryPlan): void {
  try {
    writeFileSync(path, `${JSON.stringify(plan, null, 2)}\n`, { flag: 'wx', flush: true })
  } catch (error) {
    const isThere = error instanceof Error && 'code' in error && error.code === 'EEXIST'
    throw new RecoveryError(
      isThere
        ? `${path} already exists and may be a partly applied plan: choose another file with --out`
        : `cannot write the plan to ${path}: ${messageOf(error)}`,
      { cause: error },
    )
  }
}

export interface RecoverApplyOptions {
  /** Evicted brokers are recorded here, so that `sluice start` does not restart them. */
  readonly dataDirectory: string
  readonly file: string
  /** The plan's id. Without it, the user is prompted. */
  readonly confirm: string | undefined
  readonly operator: string
  readonly say: (line: string) => void
  readonly fetchBroker: BrokerFetch
}

export async function recoverApply(options: RecoverApplyOptions): Promise<void> {
  const { dataDirectory, file, confirm, operator, say, fetchBroker } = options
  const plan = parsePlan(decodeText(readFileSync(file), file))
  for (const line of describePlan(plan)) say(line)
  const typed = confirm ?? (await ask(plan.id))
  await applyPlan({ plan, confirm: typed, operator, say, fetchBroker })
  noteGivenUp(
    dataDirectory,
    plan.cluster_id,
    plan.lost.map(({ broker_id }) => broker_id),
  )
  say(`Recovered. GET /audit-events lists the steps under recovery/${plan.id}.`)
  if (plan.lost.length > 0) say('Do not restart an evicted broker with its old data: the cluster rejects it.')
}

async function ask(id: string): Promise<string> {
  if (!process.stdin.isTTY)
    throw new RecoveryError(`accept the possible data loss with --confirm ${id}; nothing was changed`)
  const terminal = createInterface({ input: process.stdin, output: process.stdout })
  try {
    return (await terminal.question(`Type the id of the plan to apply it: `)).trim()
  } finally {
    terminal.close()
  }
}
