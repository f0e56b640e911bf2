import { Sluice } from '@sluice/client'
import pg from 'pg'
import { createApi } from './routes.js'
import { Shop } from './shop.js'

const {
  SHOP_DATABASE_URL,
  SLUICE_URL = 'http://127.0.0.1:8080',
  SLUICE_KEY,
  SHOP_PORT = '3000',
} = process.env
if (SHOP_DATABASE_URL === undefined) {
  console.error(
    'Set SHOP_DATABASE_URL to a PostgreSQL database for the shop, such as postgres://localhost/shop.',
  )
  process.exit(1)
}

const sluice = new Sluice(SLUICE_URL, { key: SLUICE_KEY })
const pool = new pg.Pool({ connectionString: SHOP_DATABASE_URL })
// Without these listeners, a broken connection would crash the process.
pool.on('error', console.error)
pool.on('connect', (connection) => connection.on('error', () => undefined))

const shop = new Shop({
  sluice,
  pool,
  sendMail: (customer, text) => console.log(`Mail to ${JSON.stringify(customer)}: ${text}`),
  remindAfterMs: 60_000,
  reportCron: '0 3 * * *',
})
await shop.start()
const api = createApi(shop)
console.log(`The shop is at ${await api.listen({ host: '127.0.0.1', port: Number(SHOP_PORT) })}`)

const stop = async (): Promise<void> => {
  await api.close()
  await sluice.close({ timeoutMs: 10_000 })
  await pool.end()
}
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => void stop())
await shop.work()
