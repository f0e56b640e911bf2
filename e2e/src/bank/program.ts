/** A worker process of the bank, which applies transfers through the inbox. Its arguments are the cluster's and the database's URL. */
import { Sluice } from '@sluice/client'
import { openPool, TOPIC, type Transfer } from './transfer.js'

const [url, databaseUrl] = process.argv.slice(2)
const options = {
  group: 'ledger',
  concurrency: 8,
  leaseMs: 2000,
  maxDeliveries: 1000,
  onError: () => undefined,
}
await new Sluice(url!).work(
  TOPIC,
  { ...options, database: openPool(databaseUrl!) },
  async (message, transaction) => {
    const { sender, receiver, cents } = message.json<Transfer>()
    // Locking the accounts in order prevents deadlocks.
    await transaction.query(
      `UPDATE accounts SET balance = balance + $3 * ((id = $2)::integer - (id = $1)::integer), applied = applied + (id = $1)::integer
     WHERE id IN (SELECT id FROM accounts WHERE id IN ($1, $2) ORDER BY id FOR UPDATE)`,
      [sender, receiver, cents],
    )
  },
)
