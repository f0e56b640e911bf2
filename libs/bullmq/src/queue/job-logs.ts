import { ignoring } from '../errors.js'
import { nextRunOf } from '../next-run.js'
import { DAY_MS, type Owner, SideTopic } from './side-topic.js'

/** One message of the logs topic. It appends `row`, and then keeps only the newest `keep` rows. */
interface Edit {
  readonly row?: string
  readonly keep?: number | undefined
}

/** The rows of `job.log()`, by receipt id. */
export class JobLogs {
  readonly topic: SideTopic
  /** Without `admin`, it leaves the topic to the first publish, which creates it without its settings. */
  readonly #create = nextRunOf(() => this.topic.managed.create().catch(ignoring('FORBIDDEN')))

  constructor(owner: Owner) {
    const settings = { retentionMs: 7 * DAY_MS, retentionBytes: 64 * 1024 * 1024 }
    this.topic = new SideTopic(owner, 'logs', settings)
  }

  async edit(receiptId: string, edit: Edit): Promise<void> {
    if (this.topic.managed.isMissing) await this.#create()
    await this.topic.append(receiptId, JSON.stringify(edit))
  }

  async read(receiptId: string): Promise<string[]> {
    const rows: string[] = []
    const bounds = await this.topic.bounds().catch(ignoring('TOPIC_NOT_FOUND'))
    if (bounds === undefined) return rows
    for await (const page of this.topic.read(bounds.start, { key: receiptId }))
      for (const { message = '{}' } of page.messages) {
        const { row, keep } = JSON.parse(message) as Edit
        if (row !== undefined) rows.push(row)
        if (keep !== undefined) rows.splice(0, rows.length - keep)
      }
    return rows
  }
}
