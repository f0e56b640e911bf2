import { groupLogPartitionOf } from '@sluice/contracts'
import { GROUP_LOG } from '@sluice/domain'
import { Closers, delay, SeededRandom } from '@sluice/foundation'
import { GROUP_LOG_PARTITION_COUNT } from '@sluice/metadata'
import { type DriverName, openDriver } from '../../harness/drivers/setups.js'
import type { LocalCluster } from '../../harness/local-cluster.js'
import { audit } from './audit.js'
import { Injector } from './injector.js'
import type { Restarted } from './restarted.js'
import { restoreCluster, restoreDatabase } from './restores.js'
import { RunningBank } from './running-bank.js'
import { PARTITIONS, TOPIC, transactionalIdOf } from './transfer.js'
import { writeTransfers } from './writers.js'

export interface BankOptions {
  readonly transfers: number
  /** The number of times that each kind of crash and pause is injected, at least. */
  readonly faultRounds: number
  readonly drivers: readonly DriverName[]
  readonly seed: number
}

export interface BankResult {
  readonly transferCount: number
  readonly injected: Readonly<Record<string, number>>
  readonly inboxRows: number
  /** The differences between the committed transfers, the topic and the balances. */
  readonly faults: readonly string[]
}

/** Longer than the leases of workers and of relays. */
const PAUSE_MS = 4000

/**
 * Sends transfers from an outbox into an inbox, half of them through a transactional Kafka processor. Meanwhile handlers
 * time out, and every part is killed or paused at random. Then it restores the database and the cluster.
 *
 * The parts are relays, workers, the processor, leaders, coordinators and the application's database. The backups are taken
 * while the processor has no lag.
 */
export async function runBank(cluster: LocalCluster, options: BankOptions): Promise<BankResult> {
  const closers = new Closers()
  try {
    const { drivers, seed } = options
    const bank = await RunningBank.start({ cluster, drivers, random: new SeededRandom(seed) }, closers)
    const faultsAfter = async (phase: string, afterBackup?: readonly string[]): Promise<string[]> => {
      await bank.drained()
      const found = await audit(bank.parts.sluice, bank.parts.database.pool, afterBackup)
      return found.map((fault) => `after ${phase}: ${fault}`)
    }
    const injected = await writeDuringCrashes(bank, options)
    await involveEveryDriver(bank)
    const faults = [await faultsAfter('the crashes')]
    if (bank.hasReported('INBOX_')) faults.push(['a worker reported a restore, although there was none'])
    await restoreDatabase(bank)
    faults.push(await faultsAfter('restoring the database'))
    faults.push(await faultsAfter('restoring the cluster', await restoreCluster(bank)))
    return {
      transferCount: await bank.countOf('transfers'),
      injected,
      inboxRows: await bank.countOf('sluice.inbox'),
      faults: faults.flat(),
    }
  } finally {
    await closers.closeAll()
  }
}

async function writeDuringCrashes(
  bank: RunningBank,
  { transfers, faultRounds }: BankOptions,
): Promise<BankResult['injected']> {
  const { cluster, database, random, sluice } = bank.parts
  const service = (): Restarted => bank.services[random.below(bank.services.length)]!
  const injector = new Injector(random, {
    'relay killed': () => bank.relay.kill(),
    'relay paused': () => void bank.relay.pause(PAUSE_MS),
    'processor killed': () => bank.processor.kill(),
    'processor paused': () => void bank.processor.pause(PAUSE_MS),
    'service killed': () => service().kill(),
    'service paused': () => void service().pause(PAUSE_MS),
    'leader killed': async () =>
      cluster.kill(await cluster.leaderOf(`${TOPIC}.${1 + random.below(PARTITIONS)}`)),
    'coordinator killed': async () => {
      const names = Array.from({ length: GROUP_LOG_PARTITION_COUNT }, (_, i) => `${GROUP_LOG}.${i + 1}`)
      const home = groupLogPartitionOf(transactionalIdOf(random.below(PARTITIONS)), names)!
      cluster.kill(await cluster.leaderOf(home))
    },
    'database killed': database.crash,
  })
  const applied = (share: number): Promise<void> =>
    bank.until('the workers', async () => (await bank.countOf('receipts')) >= transfers * share)
  // The writers must not finish before the faults do.
  const pace = async (committedCount: number): Promise<void> => {
    while (committedCount / transfers > injector.rounds / faultRounds + 0.02) await delay(50)
  }
  // Nor must the faults run ahead of the workers, which would then hardly make progress on a slow machine.
  const awaitWorkers = (): Promise<void> => applied(Math.min(injector.rounds / faultRounds - 0.1, 0.9))
  // The transaction functions of some other drivers crash or leak a connection when the database dies.
  const driver = openDriver('pg-8', database.url, 10)
  await injector.during(awaitWorkers, async () => {
    await writeTransfers({ sluice, drivers: [driver], random, pace, expectsCrashes: true }, transfers)
    await driver.close()
    await applied(0.9)
  })
  return injector.counts
}

/** Keeps writing until every driver has applied a transfer and has had a handler time out. */
async function involveEveryDriver(bank: RunningBank): Promise<void> {
  for (const name of bank.parts.drivers)
    await bank.until(`a timeout and a commit with ${name}`, async () => {
      const hasApplied = (await bank.countOf(`receipts WHERE driver = '${name}'`)) > 0
      if (hasApplied && bank.hasReported(`[${name}] HANDLER_TIMEOUT`)) return true
      await bank.write()
      await bank.drained()
      return false
    })
}
