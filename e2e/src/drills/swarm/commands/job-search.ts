import { SluiceError } from '@sluice/client'
import { pick } from '../../pick.js'
import { jobFinding } from '../checks/accounting.js'
import { NOTHING } from '../checks/isolation.js'
import { jobIdOf, ownerOf } from '../ledger.js'
import { readStored } from '../observation.js'
import type { Commands } from './command.js'

const FINAL_STATES = ['completed', 'failed', 'cancelled']

export const SEARCH_COMMANDS: Commands = {
  readJobData(swarm, { topic, group, statuses }) {
    const owner = ownerOf(topic, group.id)!
    const [message] =
      swarm.oneOf([...statuses.get(owner)!].filter(([, { state }]) => state !== 'unknown')) ?? []
    if (message === undefined) return undefined
    const fields = { topic: topic.name, group: owner.name, job_id: jobIdOf(message.position!) }
    return {
      scope: NOTHING,
      async run() {
        const data = await swarm.request('getJobData', fields).catch((error: unknown) => {
          if (error instanceof SluiceError && error.code === 'JOB_DATA_NOT_FOUND') return undefined
          throw error
        })
        if (data === undefined) {
          if (!(await readStored(swarm, topic)).has(message)) return
          throw jobFinding('job-state', owner, message, 'its message is stored, but it has no data')
        }
        const { id } = (data.headers ?? {}) as Readonly<Record<string, string>>
        if (id !== message.id || data.key !== message.key || data.message !== (data.tombstone ? '' : id))
          throw jobFinding('job-state', owner, message, `its data is ${JSON.stringify(data)}`)
      },
    }
  },

  listJobPage(swarm, { topic, group }) {
    const owner = ownerOf(topic, group.id)!
    const states = ['waiting', ...['delayed', 'retrying', ...FINAL_STATES].filter(() => swarm.chance(0.6))]
    const fields = { topic: topic.name, group: owner.name, states, data: true, skip: swarm.random.below(3) }
    return {
      scope: NOTHING,
      async run() {
        for (const job of (await swarm.request('listJobs', fields)).jobs) {
          const message = topic.messages.find(({ id }) => id === job.message_preview)
          const isRight =
            states.includes(job.state) &&
            (job.data === undefined
              ? (job.data_error ?? job.data_omitted) !== undefined
              : job.data.message === job.message_preview)
          if (message !== undefined && !isRight)
            throw jobFinding(
              'job-state',
              owner,
              message,
              `a list of ${states.join()} has ${JSON.stringify(job)}`,
            )
        }
      },
    }
  },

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
