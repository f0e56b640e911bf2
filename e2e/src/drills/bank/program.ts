/**
 * A service of the bank, which runs a relay and a worker with each given driver, and prints the errors that they report.
 * Its arguments are the cluster's URL, the database's URL, the batch size and the drivers.
 */
import { once } from 'node:events'
import { type Message, Sluice, SluiceError } from '@sluice/client'
import { delay, messageOf } from '@sluice/foundation'
import { type DriverName, type OpenDriver, openDriver } from '../../harness/drivers/setups.js'
import { GROUP, TOPIC } from './transfer.js'

const HANDLERS = 8
/** In each period of this many handler calls, the first times out and the second throws. Both keep writing afterwards. */
const FAULT_PERIOD = 200
const LATE_WRITE_PAUSES_MS = [0, 5, 50]

const [url, databaseUrl, batchSize, ...names] = process.argv.slice(2) as [
  string,
  string,
  string,
  ...DriverName[],
]
const concurrency = Math.ceil(HANDLERS / names.length)
await Promise.all(names.map(serve))

async function serve(name: DriverName): Promise<void> {
  // Behind PgBouncer, postgres.js must not prepare statements. The other drivers ignore the parameter.
  const driver = openDriver(name, `${databaseUrl}?prepare=false`, concurrency + 2)
  const sluice = new Sluice(url)
  const onError = (error: unknown): void =>
    void process.stdout.write(`[${name}] ${error instanceof SluiceError ? error.code : messageOf(error)}\n`)
  await sluice.outbox(driver.pool, { onError }).start()
  const options = {
    group: GROUP,
    database: driver.pool,
    concurrency,
    leaseMs: 2000,
    handlerTimeoutMs: 1500,
    maxDeliveries: 1000,
    retryDelayMs: 0,
    onError,
  }
  const handle = handlerOf(name, driver)
  await (
    batchSize === '1'
      ? sluice.work(TOPIC, options, (message, transaction: object) => handle([message], transaction))
      : sluice.workBatch(TOPIC, { ...options, batchSize: Number(batchSize) }, handle)
  ).catch(onError)
}

function handlerOf(
  name: DriverName,
  driver: OpenDriver,
): (messages: readonly Message[], transaction: object) => Promise<void> {
  let callCount = 0
  return async (messages, transaction) => {
    const turn = callCount++ % FAULT_PERIOD
    const transfers = `json_populate_recordset(NULL::transfers, '[${messages.map(({ text }) => text).join()}]')`
    // Locking the accounts in order prevents deadlocks.
    const moveMoney = (): Promise<unknown> =>
      driver.run(
        transaction,
        `WITH change AS (
           SELECT id, sum(amount) AS amount, sum(sent) AS sent
           FROM ${transfers}, LATERAL (VALUES (sender, -cents, 1), (receiver, cents, 0)) AS side (id, amount, sent) GROUP BY id
         ), locked AS (SELECT change.* FROM accounts JOIN change USING (id) ORDER BY id FOR UPDATE OF accounts)
         UPDATE accounts SET balance = balance + amount, applied = applied + sent FROM locked WHERE accounts.id = locked.id`,
      )
    const writeLate = async (): Promise<void> => {
      for (const pauseMs of LATE_WRITE_PAUSES_MS)
        await delay(pauseMs)
          .then(moveMoney)
          .catch(() => undefined)
    }
    await driver.run(transaction, `INSERT INTO receipts SELECT sender, version, '${name}' FROM ${transfers}`)
    if (turn > 1) {
      await moveMoney()
      return
    }
    const { signal } = messages[0]!
    if (turn === 0 && !signal.aborted) await once(signal, 'abort')
    void writeLate()
    throw new Error('The handler failed on purpose.')
  }
}
