import { NOTHING, type Scope } from '../checks/isolation.js'
import type { Fields } from '../features/option-sets.js'
import { expectationOf, ownerOf, releaseLetter, type Topic } from '../ledger.js'
import { type Letter, lettersOf, readDeadLetterTopics, readStored } from '../observation.js'
import type { Swarm } from '../swarm.js'
import type { Action, Commands, Target } from './command.js'

export const DEAD_LETTER_COMMANDS: Commands = {
  redriveAll(swarm, target) {
    const topic = swarm.oneOf(target.letters)?.place.topic
    return topic === undefined ? undefined : redrive(swarm, lettersIn(target, topic), { topic })
  },

  redriveOne(swarm, { letters }) {
    const letter = swarm.oneOf(letters)
    return letter && redrive(swarm, [letter], letter.place)
  },

  discard(swarm, { letters }) {
    const letter = swarm.oneOf(letters)
    return letter && discarding(swarm, letter)
  },

  deleteDeadLetterTopic(swarm, target) {
    const topic = swarm.oneOf(target.letters)?.place.topic
    if (topic === undefined) return undefined
    const letters = lettersIn(target, topic)
    return {
      scope: scopeOf(swarm, letters),
      async run() {
        await swarm.send('deleteTopic', { topic }, {}, topic)
        for (const letter of letters) recordRemoval(sourceOf(swarm, letter), letter, 'discarded')
      },
    }
  },
}

export function discarding(swarm: Swarm, letter: Letter): Action {
  const topic = sourceOf(swarm, letter)
  return {
    scope: scopeOf(swarm, [letter]),
    async run() {
      await swarm.send('discard', letter.place, { topic: topic.name, message: letter.message.name })
      recordRemoval(topic, letter, 'discarded')
    },
  }
}

function redrive(
  swarm: Swarm,
  candidates: readonly Letter[],
  fields: Fields & { readonly topic: string },
): Action {
  const options = swarm.options('redrive', fields.topic)
  const name = options['group'] as string | undefined
  const letters = candidates.filter((letter) => {
    const owner = ownerOf(sourceOf(swarm, letter), letter.consumerId, letter.message)
    return (
      name === undefined ||
      owner === undefined ||
      owner === ownerOf(sourceOf(swarm, letter), name, letter.message)
    )
  })
  const isDryRun = options['dry_run'] === true
  return {
    scope: isDryRun ? NOTHING : scopeOf(swarm, letters),
    async run() {
      // It can also reach dead letters that were stored after the test last looked.
      if (!isDryRun)
        for (const { messages } of swarm.topics) for (const message of messages) message.wasRetried = true
      const { republished } = await swarm.send('redrive', { ...fields, ...options }, {}, fields.topic)
      if (isDryRun) return
      const known = new Set(swarm.topics.flatMap(({ messages }) => messages))
      if (republished > 0)
        for (const letter of letters) sourceOf(swarm, letter).repeatable.add(letter.message.id)
      for (const topic of swarm.topics) await readStored(swarm, topic)
      const records = await readDeadLetterTopics(swarm)
      for (const letter of letters) {
        const { message, consumerId } = letter
        const topic = sourceOf(swarm, letter)
        if (
          lettersOf(topic, records).some((left) => left.message === message && left.consumerId === consumerId)
        )
          continue
        const hasCopy = topic.messages.some((copy) => copy.id === message.id && !known.has(copy))
        recordRemoval(topic, letter, hasCopy && options['to'] === 'topic' ? 'discarded' : 'open')
      }
    },
  }
}

export function recordRemoval(
  topic: Topic,
  { consumerId, message }: Pick<Letter, 'consumerId' | 'message'>,
  next: 'open' | 'discarded',
): void {
  const owner = ownerOf(topic, consumerId, message)
  if (owner === undefined) return
  const expected = expectationOf(owner, message)
  if (expected === 'failed') owner.jobs.set(message.name, next)
  // A backup can contain the dead letter of a job that was still being moved.
  if (expected === 'open' && next === 'discarded' && message.mayHaveUnknownLease === true)
    owner.jobs.set(message.name, 'uncertain')
  if (expected === 'replayed') owner.jobs.set(message.name, 'open')
  releaseLetter(topic, owner, message)
}

function lettersIn({ views }: Target, deadLetterTopic: string): readonly Letter[] {
  return views.flatMap(({ letters }) => letters).filter(({ place }) => place.topic === deadLetterTopic)
}

function scopeOf(swarm: Swarm, letters: readonly Letter[]): Scope {
  return {
    groups: letters.flatMap(
      (letter) => ownerOf(sourceOf(swarm, letter), letter.consumerId, letter.message) ?? [],
    ),
    messages: letters.map(({ message }) => message),
  }
}

function sourceOf({ topics }: Swarm, { message }: Letter): Topic {
  return topics.find(({ messages }) => messages.includes(message))!
}
