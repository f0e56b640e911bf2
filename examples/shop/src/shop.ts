import type { Sluice, Topic } from '@sluice/client'
import type pg from 'pg'
import { z } from 'zod'
import { createTables } from './tables.js'

export const NewOrder = z.object({
  customer: z.string().regex(/^[^\0]{1,200}$/),
  cents: z.int32().positive(),
})
const Order = NewOrder.extend({ id: z.int32() })
type Order = z.infer<typeof Order>

const LARGE_ORDER_CENTS = 100_000

export interface ShopOptions {
  readonly sluice: Sluice
  readonly pool: pg.Pool
  readonly sendMail: (customer: string, text: string) => Promise<void> | void
  readonly remindAfterMs: number
  /** When the sales of the previous 24 hours are reported, as a cron expression. */
  readonly reportCron: string
}

/** Takes orders, bills them exactly once, reminds customers who have not paid, and reports the sales every night. */
export class Shop {
  readonly #options: ShopOptions
  readonly #orders: Topic<Order>
  readonly #reminders: Topic<Order>

  constructor(options: ShopOptions) {
    this.#options = options
    this.#orders = options.sluice.topic('shop.orders', Order)
    this.#reminders = options.sluice.topic('shop.reminders', Order)
  }

  /** Prepares the database and the schedule, and starts the relay. Any number of instances can do this at once. */
  async start(): Promise<void> {
    const { sluice, pool, reportCron } = this.#options
    await createTables(pool)
    await sluice.outbox(pool).start()
    await sluice.schedule('shop.reports', 'nightly', {
      cron: reportCron,
      timeZone: 'Europe/Berlin',
      missed: 'all',
    })
  }

  /** Runs the workers until the client is closed. */
  async work(): Promise<void> {
    await Promise.all([this.#bill(), this.#thank(), this.#remind(), this.#report()])
  }

  /** Stores an order and publishes it in one transaction, so that either both happen or neither. Returns the order's id. */
  async placeOrder({ customer, cents }: z.infer<typeof NewOrder>): Promise<number> {
    const transaction = await this.#options.pool.connect()
    try {
      await transaction.query('BEGIN')
      const { rows } = await transaction.query<Order>(
        'INSERT INTO orders (customer, cents) VALUES ($1, $2) RETURNING id, customer, cents',
        [customer, cents],
      )
      const headers = { size: cents >= LARGE_ORDER_CENTS ? 'large' : 'small' }
      await this.#orders.publish(rows[0]!, { key: customer, headers, transaction })
      await transaction.query('COMMIT')
      transaction.release()
      return rows[0]!.id
    } catch (error) {
      // Closing the connection rolls the transaction back.
      transaction.release(true)
      throw error
    }
  }

  /** Marks an order as paid, and cancels its reminder. Returns false if there is no such order. */
  async pay(id: number): Promise<boolean> {
    const { rowCount } = await this.#options.pool.query('UPDATE orders SET is_paid = true WHERE id = $1', [
      id,
    ])
    await this.#options.sluice.cancel(this.#reminders.name, `order-${id}`)
    return rowCount === 1
  }

  /** Adding to a balance is not idempotent. The inbox makes it safe, and the reminder is part of the same transaction. */
  #bill(): Promise<void> {
    const { pool, remindAfterMs } = this.#options
    return this.#orders.work(
      { group: 'billing', database: pool, concurrency: 4 },
      async ({ value: order }, transaction) => {
        await transaction.query(
          'INSERT INTO accounts VALUES ($1, $2) ON CONFLICT (customer) DO UPDATE SET billed_cents = accounts.billed_cents + $2',
          [order.customer, order.cents],
        )
        await this.#reminders.publish(order, {
          transaction,
          delayMs: remindAfterMs,
          scheduleId: `order-${order.id}`,
        })
      },
    )
  }

  /** A second group reads the same topic, and the brokers send it only the large orders. */
  #thank(): Promise<void> {
    return this.#orders.work(
      { group: 'thanks', filter: { headers: { size: 'large' } } },
      ({ value: order }) => this.#options.sendMail(order.customer, `Thank you for order ${order.id}.`),
    )
  }

  /** A mail cannot be rolled back, so it is sent at least once. The rate limit protects the mail provider. */
  #remind(): Promise<void> {
    const { pool, sendMail } = this.#options
    return this.#reminders.work({ group: 'mail', rateLimit: 10 }, async ({ value: order }) => {
      // A payment can come before the reminder is scheduled, or too late to cancel it.
      const { rowCount } = await pool.query('SELECT FROM orders WHERE id = $1 AND NOT is_paid', [order.id])
      if (rowCount === 1) await sendMail(order.customer, `Please pay for order ${order.id}.`)
    })
  }

  /** Uses the planned time of the tick, so a report that runs late still covers the right period. */
  #report(): Promise<void> {
    const { sluice, pool } = this.#options
    return sluice.work('shop.reports', { group: 'reporting', database: pool }, (message, transaction) =>
      transaction.query(
        `INSERT INTO reports SELECT $1, count(*), coalesce(sum(cents), 0) FROM orders
         WHERE created_at < $1 AND created_at >= $1::timestamptz - interval '24 hours'`,
        [message.headers['scheduled-at']],
      ),
    )
  }
}
