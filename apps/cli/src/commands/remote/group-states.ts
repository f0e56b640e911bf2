import type { Sluice } from '@sluice/client'
import { messageOf } from '@sluice/foundation'
import { type Command, Option } from 'commander'
import {
  groupTarget,
  KAFKA_UNCHANGED,
  kafkaPathOf,
  type ListedConsumer,
  type TargetFlags,
  withProtocol,
  withTopic,
} from './group-target.js'
import { deleteGroup } from './group-deletion.js'
import { type LeftBehind, leftBehindText } from './left-behind.js'
import type { MessageContext } from './message-context.js'
import { remoteCommand, type RemoteFlags } from './remote-command.js'

const ACTIONS = {
  pause: {
    what: 'pause a group: its members receive no messages until it is resumed',
    done: 'paused',
  },
  resume: {
    what: 'resume a paused group; in several topics, skip those in which it was replaced',
    done: 'active',
  },
  delete: {
    what: 'delete a group and its offsets, in one topic or in all',
    done: 'deleted',
  },
}

type Verb = keyof typeof ACTIONS
type StateFlags = RemoteFlags &
  TargetFlags & { readonly discardJobs?: true; readonly force?: true; readonly allTopics?: true }

interface ChangeOptions extends Pick<StateFlags, 'discardJobs' | 'force'> {
  readonly context: MessageContext
  readonly keepsReplacement?: true
}

interface TopicResult {
  readonly topic: string
  /** `unchanged` means that the group already had the requested state. */
  readonly result: 'changed' | 'unchanged' | 'skipped' | 'failed'
  readonly detail?: string
}

export function addStateCommands(group: Command, context: MessageContext): void {
  for (const verb of Object.keys(ACTIONS) as Verb[]) {
    const command = withTopic(group.command(verb).description(ACTIONS[verb].what))
    if (verb === 'delete')
      withProtocol(command)
        .addOption(
          new Option('--all-topics', 'delete the group in every topic that has one with this name').conflicts(
            'topic',
          ),
        )
        .option(
          '--discard-jobs',
          'delete a replaced group even if it has jobs that no new group has taken over',
        )
        .option(
          '--force',
          'delete a group even if it has active members; its name then needs a start position',
        )
    else if (verb === 'resume')
      command.option(
        '--force',
        'with --topic: undo the replacement of the group, so that both groups run its jobs',
      )
    remoteCommand<StateFlags, [string]>(command, context, async (sluice, flags, name) => {
      const { isKafka, subscriptions, consumers, hidesKafkaGroup } = await groupTarget(sluice, name, flags)
      if (isKafka && verb !== 'delete')
        throw new Error(`${name} is a Kafka group, which only its own clients can ${verb}`)
      if (isKafka && flags.force === true)
        throw new Error(`${name} is a Kafka group, which --force cannot delete: stop its consumers`)
      if (verb === 'resume' && flags.force === true && flags.topic === undefined)
        throw new Error('--force needs --topic')
      const topics = subscriptions.map((one) => one.topic_name)
      // A name is unique only within a topic, so the groups may belong to different applications.
      if (verb === 'delete' && flags.topic === undefined && flags.allTopics !== true)
        throw new Error(
          `nothing was deleted: pass --topic or --all-topics; group ${name} consumes ${topics.join(', ') || 'no topic'}`,
        )
      const query = flags.topic === undefined ? '' : `?topic_name=${encodeURIComponent(flags.topic)}`
      if (isKafka) await sluice.request('DELETE', kafkaPathOf(name) + query)
      const results = isKafka
        ? topics.map((topic) => ({ topic, result: 'changed' }) as const)
        : await changeAll(sluice, verb, consumers, { ...flags, context })
      const summary = `${isKafka ? 'Kafka group' : 'Group'} ${name} is ${ACTIONS[verb].done}`
      const lines = flags.json === true ? [jsonOf(name, results)] : linesOf(summary, results)
      for (const line of lines) context.say(line)
      const failure = results.find(({ result }) => result === 'failed')
      if (failure !== undefined) throw new Error(`could not ${verb} group ${name} in ${failure.topic}`)
      if (verb === 'delete' && hidesKafkaGroup && flags.json !== true) context.say(KAFKA_UNCHANGED)
    })
  }
}

/** Stops at the first failure, which it throws if there is only one topic. */
async function changeAll(
  sluice: Sluice,
  verb: Verb,
  consumers: readonly ListedConsumer[],
  flags: ChangeOptions,
): Promise<readonly TopicResult[]> {
  if (consumers.length === 1) return [await change(sluice, verb, consumers[0]!, flags)]
  const results: TopicResult[] = []
  let hasFailed = false
  for (const consumer of consumers) {
    const { topic } = consumer
    if (hasFailed) results.push({ topic, result: 'skipped', detail: 'Not attempted.' })
    else
      try {
        results.push(
          await (verb === 'resume'
            ? resumeUnlessReplaced(sluice, consumer, flags)
            : change(sluice, verb, consumer, flags)),
        )
      } catch (error) {
        hasFailed = true
        results.push({ topic, result: 'failed', detail: `Failed: ${messageOf(error)}` })
      }
  }
  return results
}

async function resumeUnlessReplaced(
  sluice: Sluice,
  consumer: ListedConsumer,
  options: ChangeOptions,
): Promise<TopicResult> {
  if (consumer.replaced_by !== undefined) return stillReplaced(consumer.topic, consumer.replaced_by)
  return change(sluice, 'resume', consumer, { ...options, keepsReplacement: true })
}

function stillReplaced(topic: string, successors: readonly string[]): TopicResult {
  const detail = `The group stays paused because of ${replacementText(successors)}. To undo that, resume it with --topic ${topic} --force.`
  return { topic, result: 'skipped', detail }
}

async function change(
  sluice: Sluice,
  verb: Verb,
  { topic, consumer_id, paused }: ListedConsumer,
  { discardJobs, force, keepsReplacement, context }: ChangeOptions,
): Promise<TopicResult> {
  const { done } = ACTIONS[verb]
  const identity = { consumer_id, topic_name: topic }
  const response = await (verb === 'delete'
    ? deleteGroup(sluice, { ...identity, discard_jobs: paused ? discardJobs : undefined, force }, context)
    : sluice.request('POST', `/consumer/${verb}`, { ...identity, force, keep_replacement: keepsReplacement }))
  if ('replaced_by' in response) return stillReplaced(topic, response['replaced_by'] as readonly string[])
  const left = response['left_behind'] as LeftBehind | undefined
  if (left !== undefined) {
    const kept =
      left.delayed > 0 ? ' The delayed messages stay scheduled, for any other group that matches them.' : ''
    return { topic, result: 'changed', detail: `Discarded ${leftBehindText(left)}.${kept}` }
  }
  const successors = response['was_replaced_by'] as readonly string[] | undefined
  if (successors !== undefined) {
    const effect = successors.length === 0 ? '' : ', so each of these groups now runs the jobs'
    return { topic, result: 'changed', detail: `This undid ${replacementText(successors)}${effect}.` }
  }
  return response['paused'] === paused
    ? { topic, result: 'unchanged', detail: `The group was already ${done}.` }
    : { topic, result: 'changed' }
}

function replacementText(successors: readonly string[]): string {
  return successors.length === 0 ? 'a replacement in progress' : `its replacement by ${successors.join(', ')}`
}

function doneTopics(results: readonly TopicResult[]): readonly string[] {
  return results
    .filter(({ result }) => result === 'changed' || result === 'unchanged')
    .map(({ topic }) => topic)
}

function jsonOf(group: string, results: readonly TopicResult[]): string {
  const status = results.some(({ result }) => result === 'failed') ? 'failure' : 'success'
  return JSON.stringify({ status, group, topics: doneTopics(results), results }, null, 2)
}

function linesOf(summary: string, results: readonly TopicResult[]): readonly string[] {
  if (results.length === 0) return [`${summary}.`]
  const topics = doneTopics(results)
  return [
    ...(topics.length === 0 ? [] : [`${summary} in ${topics.join(', ')}.`]),
    ...results.flatMap(({ topic, detail }) => (detail === undefined ? [] : `${topic}: ${detail}`)),
  ]
}
