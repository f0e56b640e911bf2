import type { JobGroup } from '@sluice/contracts'
import { BrokerError, FEATURE_LEVELS } from '@sluice/domain'
import { Batcher, endedWithin } from '@sluice/foundation'
import type { JobDirectory } from './job-directory.js'
import { kafkaReaders, nativeReaders, type ReaderParts, REFRESH_MS } from './other-groups.js'

interface Parts extends ReaderParts {
  readonly jobDirectory: Pick<JobDirectory, 'owners'>
}

const NAMES_MAX = 5
const ADVICE = {
  cancel:
    'Set for_all_groups to false to cancel the job for this group alone, or to true for every group. A client library of 0.10.0 omits true, so upgrade it.',
  move: 'To move the job for every group, set for_all_groups (forAllGroups in Node) to true.',
}

/** Keeps one group's request from changing a delayed message of the topic's other groups, unless it asks for that. */
export class SharingCheck {
  readonly #parts: Parts
  /** The search asks every group coordinator, so concurrent requests of one group share it. */
  readonly #otherGroups = new Batcher<JobGroup, readonly string[]>({
    name: 'delayed job sharing',
    serve: async (all) => {
      const names = await this.#findOtherGroups(all[0])
      return all.map(() => names)
    },
  })

  constructor(parts: Parts) {
    this.#parts = parts
  }

  /**
   * Returns JOB_SHARED if the request must not cancel or move a delayed message for every group.
   * @param forAllGroups the request's field, or `undefined` if it was omitted
   * @throws BrokerError OVERLOADED if the topic's groups cannot be determined
   */
  async rejectionOf(
    action: keyof typeof ADVICE,
    { topic, group }: JobGroup,
    forAllGroups: boolean | undefined,
  ): Promise<BrokerError | undefined> {
    if (forAllGroups ?? (await this.#isOmissionConsent())) return undefined
    const others = await this.#otherGroups.call(`${topic}/${group}`, { topic, group })
    if (others.length === 0) return undefined
    const names = [...others.slice(0, NAMES_MAX), ...(others.length > NAMES_MAX ? ['…'] : [])].join(', ')
    return new BrokerError(
      'JOB_SHARED',
      `Group ${group} shares the delayed messages of topic ${topic} with other groups (${names}). ${ADVICE[action]}`,
      { field: 'for_all_groups', outcome: 'no' },
    )
  }

  /** The level may just have been raised. Remove this in the release after 0.11.0. */
  async #isOmissionConsent(): Promise<boolean> {
    const { metadata } = this.#parts
    const isBelow = (): boolean => metadata.state.settings.featureLevel < FEATURE_LEVELS.sharedDelays
    if (isBelow()) await endedWithin([metadata.refresh()], REFRESH_MS)
    return isBelow()
  }

  async #findOtherGroups(own: JobGroup): Promise<readonly string[]> {
    const { metadata, jobDirectory } = this.#parts
    const [kafka] = await Promise.all([kafkaReaders(this.#parts, own.topic), metadata.refresh()]).catch(
      (cause: unknown) => {
        if (!(cause instanceof BrokerError) || !cause.retriable) throw cause
        const message = `Cannot tell whether topic ${own.topic} has other groups: ${cause.message}`
        throw new BrokerError('OVERLOADED', message, { outcome: 'no', cause })
      },
    )
    const owners = await jobDirectory.owners(own)
    const readers = [...nativeReaders(metadata.state, owners), ...kafka]
    return [...new Set(readers.flatMap(({ group }) => group ?? []))].sort()
  }
}
