import type {
  JobCounts,
  JobQuery,
  JobReference,
  JobState,
  JobStatus,
  Message,
  SubscribeOptions,
  WeightedTopics,
} from '@sluice/client'
import { sluice, topic } from '../fixture.js'

/** Counts the jobs of the current test's topic in one state. */
export async function countOf(state: keyof JobCounts, group = 'workers'): Promise<number> {
  return (await sluice.countJobs(topic, { group }))[state].count
}

/** Counts the jobs of the current test's topic by state, and omits the states without jobs. */
export async function counts(group = 'workers'): Promise<Record<string, number>> {
  return nonZero(await sluice.countJobs(topic, { group }))
}

export function nonZero(all: JobCounts): Record<string, number> {
  return Object.fromEntries(
    Object.entries(all).flatMap(([state, { count }]) => (count > 0 ? [[state, count]] : [])),
  )
}

export async function stateOf(job: JobReference, group = 'workers'): Promise<JobState> {
  return (await sluice.job(job, { group }).status()).state
}

export function listed(name: string | WeightedTopics, options: JobQuery): Promise<JobStatus[]> {
  return collect(sluice.jobs(name, options))
}

export async function previewsOf(jobs: AsyncIterable<JobStatus>): Promise<(string | undefined)[]> {
  return (await collect(jobs)).map(({ messagePreview }) => messagePreview)
}

/** Consumes a topic to its end. */
export function messagesOf(name: string, options: SubscribeOptions = {}): Promise<Message[]> {
  return collect(sluice.subscribe(name, { ...options, follow: false }))
}

/** Consumes a topic to its end, and returns the values as strings. */
export async function valuesOf(name: string, options: SubscribeOptions = {}): Promise<string[]> {
  return (await messagesOf(name, options)).map(({ text }) => text)
}

/** Returns one page of a topic's values, without registering a consumer. */
export async function peek(name: string): Promise<string[]> {
  const { messages } = await sluice.request('GET', `/topics/${name}/messages?max_messages=1000`)
  return (messages as { message: string }[]).map(({ message }) => message)
}

/** Counts the offsets that a topic retains. */
export async function sizeOf(name: string): Promise<number> {
  return (await sluice.listOffsets(name)).reduce((sum, { start, end }) => sum + end - start, 0)
}

async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = []
  for await (const item of items) all.push(item)
  return all
}
