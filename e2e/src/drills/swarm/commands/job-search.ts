import { pick } from '../../pick.js'
import { jobFinding } from '../checks/accounting.js'
import { NOTHING } from '../checks/isolation.js'
import { jobIdOf, ownerOf } from '../ledger.js'
import type { Commands } from './command.js'

const FINAL_STATES = ['completed', 'failed', 'cancelled']

export const SEARCH_COMMANDS: Commands = {
  findJob(swarm, { topic, group, statuses, stored }) {
    const owner = ownerOf(topic, group.id)!
    const job = swarm.oneOf(
      [...statuses.get(owner)!].filter(([one, { state }]) => stored.has(one) && state !== 'unknown'),
    )
    if (job === undefined) return undefined
    const [message, { state }] = job
    const fields = { topic: topic.name, group: owner.name }
    const search = {
      ...fields,
      ...pick(swarm.random, [
        { filter: JSON.stringify({ headers: { type: message.type } }) },
        { dedup_key: message.name === message.id ? message.fields['dedup_key'] : undefined },
        { text: 'tombstone' in message.fields ? undefined : message.id },
        { search: message.type },
      ]),
      order: pick(
        swarm.random,
        FINAL_STATES.includes(state) ? ['finished', 'newest'] : ['partition', 'oldest'],
      ),
      limit: 3,
    }
    const id = `${topic.name}.${jobIdOf(message.position!)}`
    return {
      scope: NOTHING,
      async run() {
        let count = 0
        let after: string | undefined
        do {
          const { jobs, next } = await swarm.request('listJobs', { ...search, after })
          count += jobs.filter(({ job_id }) => job_id === id).length
          if ('filter' in search && jobs.some(({ name }) => name !== message.type))
            throw jobFinding('job-state', owner, message, 'a search for its type finds another type')
          after = next
        } while (after !== undefined)
        if (count === 1) return
        // Retention may have deleted its message or its dead letter since the observation.
        const { jobs } = await swarm.request('listJobs', { ...fields, limit: 1000 })
        if (count > 1 || jobs.some(({ job_id, name }) => job_id === id && name !== undefined))
          throw jobFinding('job-state', owner, message, `${JSON.stringify(search)} finds it ${count} times`)
      },
    }
  },
}
