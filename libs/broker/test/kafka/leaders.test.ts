import { expect, test } from '@jest/globals'
import type { PartitionInfo } from '@sluice/metadata'
import { KafkaLeaders, type Leadership, likeliest } from '../../src/kafka/kafka-leaders.js'

const ELECTED = { leader: 1, term: 9 }

/** Returns the leadership that a client is told, if the partition elects a leader after the first look. */
async function reported(first: Leadership, replicas: readonly number[]): Promise<Leadership | undefined> {
  const states = [first]
  const leaders = new KafkaLeaders({
    brokerId: 1,
    replicas: { get: () => ({ group: { state: states.shift() ?? ELECTED } }) },
    peers: { link: () => undefined },
    clock: { monotonic: () => 0 },
  } as unknown as ConstructorParameters<typeof KafkaLeaders>[0])
  return (await leaders.afterFirstElections([{ groupId: 7, replicas } as PartitionInfo])).get(7)
}

test('a new partition is reported once it has a leader', async () => {
  expect(await reported({ leader: 0, term: 0 }, [1])).toEqual(ELECTED)
})

test('a response does not wait for a later election, or for an unreachable replica', async () => {
  expect(await reported({ leader: 0, term: 5 }, [1])).toEqual({ leader: 0, term: 5 })
  expect(await reported({ leader: 0, term: 0 }, [1, 2])).toEqual({ leader: 0, term: 0 })
})

test.each([
  ['the leader that a majority follows, despite a stuck candidate', ['0@3', '1@2', '1@2'], '1@2'],
  ['no leader while a majority elects a successor', ['1@2', '0@3', '0@3'], '0@3'],
  ['a new leader that only one replica has reported', ['1@2', '0@3', '2@3'], '2@3'],
])('a client is told %s', (_, views, expected) => {
  const parse = (view: string): Leadership => ({ leader: Number(view[0]), term: Number(view[2]) })
  expect(likeliest(views.map(parse), 3)).toEqual(parse(expected))
})
