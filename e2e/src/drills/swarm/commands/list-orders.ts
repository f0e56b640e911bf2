import { ALL_PRIORITIES } from '@sluice/domain'
import { NOTHING } from '../checks/isolation.js'
import { Finding } from '../journal.js'
import { ownerOf } from '../ledger.js'
import type { Status } from '../observation.js'
import type { Swarm } from '../swarm.js'
import type { Commands } from './command.js'

/** Jobs can change between two requests, so two results must differ this many times in a row. */
const COMPARISONS = 4
const FINISHED = 'completed,failed,cancelled'
const UNSTARTED = 'waiting,retrying'
const EVERY_PRIORITY = `${ALL_PRIORITIES.min}..${ALL_PRIORITIES.max}`

type Fields = Readonly<Record<string, unknown>>

export const LIST_ORDER_COMMANDS: Commands = {
  compareListOrders(swarm, { topic, group }) {
    const fields = { topic: topic.name, group: ownerOf(topic, group.id)!.name }
    const limit = 1 + swarm.random.below(8)
    const list = (query: Fields): Promise<Status[]> => readList(swarm, { ...fields, limit, ...query })
    const compare = async (subject: string, read: () => Promise<readonly [unknown, unknown]>) => {
      let texts: string[] = []
      for (let count = 0; count < COMPARISONS; count++) {
        texts = (await read()).map((result) => JSON.stringify(result))
        if (texts[0] === texts[1]) return
      }
      throw new Finding(
        'job-state',
        { topic: topic.name },
        `In ${topic.name} of ${fields.group}, ${subject}: ${texts.join(' and ')}`,
      )
    }
    const pairs = [
      [FINISHED, 'finished', 'earliest-finished'],
      [UNSTARTED, 'delivery', 'reverse-delivery'],
    ] as const
    return {
      scope: NOTHING,
      async run() {
        for (const [states, order, reverse] of pairs) {
          await compare(`the order ${order} has other jobs than the default`, async () => [
            idsOf(await list({ states, order })).sort(),
            idsOf(await list({ states })).sort(),
          ])
          await compare(`${reverse} is not the reverse of ${order}`, async () => [
            byPartition(idsOf(await list({ states, order })).reverse()),
            byPartition(idsOf(await list({ states, order: reverse }))),
          ])
        }
        // A group that ignores priorities rejects the next request, which ends the command.
        const ready = async (priority: string): Promise<Status[]> =>
          (await list({ states: UNSTARTED, order: 'delivery', priority })).filter(
            (job) => !('retry_at' in job),
          )
        await compare('a job precedes a more urgent one', async () => {
          const priorities = (await ready(EVERY_PRIORITY)).map(({ priority = 0 }) => priority)
          return [priorities, priorities.toSorted((a, b) => b - a)]
        })
        await compare('a range of priorities selects other jobs', async () => [
          idsOf(await ready('0..1')),
          idsOf((await ready(EVERY_PRIORITY)).filter(({ priority = 0 }) => priority === 0 || priority === 1)),
        ])
        await compare('a count by priority differs from the list', async () => {
          const { priorities } = await swarm.request('countJobs', { ...fields, priorities: '0..1' })
          const { length } = await ready('0..1')
          return [priorities![0]!.accuracy === 'exact' ? priorities![0]!.count : length, length]
        })
      },
    }
  },
}

async function readList(swarm: Swarm, fields: Fields): Promise<Status[]> {
  const jobs: Status[] = []
  let after: string | undefined
  do {
    const page = await swarm.request('listJobs', { ...fields, after })
    jobs.push(...page.jobs)
    after = page.next
  } while (after !== undefined)
  return jobs
}

/** It omits the unfinished jobs that have missed their deadlines, which the order of delivery may omit too. */
function idsOf(jobs: readonly Status[]): string[] {
  return jobs
    .filter(({ state, expires_at = Infinity }) => FINISHED.includes(state) || expires_at > Date.now())
    .map(({ job_id }) => job_id)
}

/** Producers choose timestamps, so a merge of partitions by time need not have an exact reverse. */
function byPartition(ids: readonly string[]): string[] {
  return ids.toSorted((a, b) => a.split(':')[0]!.localeCompare(b.split(':')[0]!))
}
