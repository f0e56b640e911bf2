import { expect, test } from '@jest/globals'
import type { GroupState, RaftGroup } from '@sluice/raft'
import { type BalancedReplica, LeadershipBalancer } from '../../src/placement/leadership-balancer.js'

type PeerProgress = NonNullable<ReturnType<RaftGroup['progress']>>

const SELF = 1
const COMMIT = 10

/** A partition that broker 1 leads, and whose transfers end when the test says so. */
class Partition implements BalancedReplica {
  readonly info: { readonly replicas: readonly number[] }
  readonly group = this
  readonly commit = COMMIT as never
  leader = SELF
  match = COMMIT
  isQuiesced = false
  isLost = false
  transferee: number | undefined

  constructor(preferred: number) {
    this.info = { replicas: [...new Set([preferred, 1, 2, 3])] }
  }

  get isLeader(): boolean {
    return this.leader === SELF
  }

  get state(): GroupState {
    return { leader: this.leader } as GroupState
  }

  progress(): PeerProgress {
    return { recentActive: !this.isQuiesced, isLost: this.isLost, match: this.match } as PeerProgress
  }

  wake(): void {
    this.isQuiesced = false
  }

  transferLeadership(to: number): boolean {
    this.transferee = to
    return true
  }
}

function preferring(brokerId: number, count: number): Partition[] {
  return Array.from({ length: count }, () => new Partition(brokerId))
}

/** Returns a function that runs one round, ends its transfers, and returns how many were started. */
function roundsOf(
  partitions: readonly Partition[],
  mayLead: (id: number) => boolean = () => true,
  isFit: (id: number) => boolean = () => true,
  isLessImpaired: (id: number) => boolean = () => false,
) {
  const balancer = new LeadershipBalancer({
    self: SELF,
    mayLead,
    isFit,
    isLessImpaired,
    replicas: () => partitions,
  })
  return (succeeds: (partition: Partition) => boolean = () => true): number => {
    balancer.round(partitions.slice(0, 2))
    const started = partitions.filter(({ transferee }) => transferee !== undefined)
    for (const partition of started) {
      if (succeeds(partition)) partition.leader = partition.transferee!
      partition.transferee = undefined
    }
    return started.length
  }
}

test('the transfers to a broker double in each round up to a limit, and reach partitions outside the sample', () => {
  const partitions = preferring(2, 500)
  const round = roundsOf(partitions)
  expect(Array.from({ length: 9 }, () => round())).toEqual([4, 8, 16, 32, 64, 128, 128, 120, 0])
  for (const partition of partitions) partition.leader = SELF
  expect(round()).toBe(4)
})

test('a broker that does not win its elections receives four transfers a round, and slows no other broker', () => {
  const round = roundsOf([...preferring(2, 1000), ...preferring(3, 1000)])
  expect([round(), round(), round()]).toEqual([4 + 4, 8 + 8, 16 + 16])
  const onlyToThree = ({ transferee }: Partition): boolean => transferee === 3
  expect([round(onlyToThree), round(onlyToThree), round(onlyToThree)]).toEqual([32 + 32, 4 + 64, 4 + 128])
})

test('partitions whose transfers always fail do not hold up the others', () => {
  const [stuck, others] = [preferring(2, 4), preferring(2, 12)]
  const round = roundsOf([...stuck, ...others])
  for (let count = 0; count < 6; count++) round((partition) => !stuck.includes(partition))
  expect(others.map(({ leader }) => leader)).toEqual(Array(12).fill(2))
})

test('idle partitions are woken a round before their transfer, unless the preferred leader is down', () => {
  const [idle, down] = [preferring(2, 60), new Partition(3)]
  for (const partition of [...idle, down]) partition.isQuiesced = true
  down.isLost = true
  const round = roundsOf([...idle, down])
  expect(Array.from({ length: 7 }, () => round())).toEqual([0, 4, 8, 16, 32, 0, 0])
  expect(down).toMatchObject({ leader: SELF, isQuiesced: true })
})

test('leadership goes neither to a lagging broker nor to one that may not lead', () => {
  const lagging = new Partition(2)
  lagging.match = COMMIT - 1
  expect(roundsOf([lagging, new Partition(3), new Partition(SELF)], (id) => id !== 3)()).toBe(0)
})

test('a broker that may not lead hands over to the next eligible replica', () => {
  const partition = new Partition(SELF)
  roundsOf([partition], (id) => id === 3)()
  expect(partition.leader).toBe(3)
})

test('an unfit broker gives its own partitions to a fit one, and keeps them if none is fit', () => {
  const own = new Partition(SELF)
  expect(roundsOf([own], undefined, () => false)()).toBe(0)
  expect(roundsOf([own], undefined, (id) => id === 3)()).toBe(1)
  expect(own.leader).toBe(3)
})

test('a less impaired broker takes over only if no replica is fit', () => {
  const [first, second] = [new Partition(SELF), new Partition(SELF)]
  const isLessImpaired = (id: number): boolean => id === 2
  roundsOf([first], undefined, (id) => id === 3, isLessImpaired)()
  roundsOf([second], undefined, () => false, isLessImpaired)()
  expect([first.leader, second.leader]).toEqual([3, 2])
})

test('a fit broker keeps a partition whose preferred leader is unfit', () => {
  const partition = new Partition(2)
  Object.assign(partition.info, { replicas: [2, 3, SELF] })
  expect(roundsOf([partition], undefined, (id) => id !== 2)()).toBe(0)
})

test('an unfit broker starts with more transfers, and with the partitions that are awake', () => {
  const idle = preferring(SELF, 100).map((one) => Object.assign(one, { isQuiesced: true }))
  for (const one of idle) one.progress = () => new Partition(SELF).progress()
  const awake = new Partition(SELF)
  expect(roundsOf([...idle, awake], undefined, (id) => id === 2)()).toBe(32)
  expect(awake.leader).toBe(2)
})
