import { describe, expect, test } from '@jest/globals'
import { encodeConfiguration, simpleConfiguration } from '../../src/core/configuration.js'
import { BLANK } from '../../src/core/message.js'
import { EntryKind, MessageKind, type NodeId, type RaftMessage, Role } from '../../src/core/types.js'
import { CoreDriver, entriesOfTerms, MemoryLog, nodeId, ScriptCluster } from '../../src/testing/index.js'

const ASKED: readonly MessageKind[] = [MessageKind.RECOVERY]

function from(sender: number, kind: MessageKind, fields: Partial<RaftMessage> = {}): RaftMessage {
  return { ...BLANK, kind, from: nodeId(sender), to: nodeId(1), ...fields }
}

/** Node 1 has lost its log, and has sent its recovery requests. */
function asking(voterCount = 3): { driver: CoreDriver; number: number } {
  const voters = Array.from({ length: voterCount }, (_, i) => nodeId(i + 1))
  const driver = new CoreDriver({ voters, isRecovering: true })
  driver.tick()
  driver.settle()
  const question = driver.takeSent(MessageKind.RECOVERY)[0]
  return { driver, number: question?.context ?? 0 }
}

interface Reply {
  readonly term: number
  readonly number: number
  /** The index that the node must have before it votes, according to the responding leader. */
  readonly leads?: number
  readonly voters?: readonly NodeId[]
  readonly configurationIndex?: number
}

function respond(driver: CoreDriver, sender: number, given: Reply): void {
  const { term, number: context, leads = 0, voters = [1, 2, 3].map(nodeId), configurationIndex = 1 } = given
  const data = encodeConfiguration(simpleConfiguration(voters))
  driver.receive(
    from(sender, MessageKind.RECOVERY_RESPONSE, {
      term,
      context,
      index: configurationIndex,
      commit: leads,
      hint: leads > 0 ? 1 : 0,
      count: 1,
    }),
    [{ index: configurationIndex + 1, term, kind: EntryKind.CONFIGURATION, data }],
  )
  driver.settle()
}

describe('a node whose disk has lost its log', () => {
  test('sends and processes only recovery messages', () => {
    const { driver } = asking()
    for (const kind of [
      MessageKind.VOTE,
      MessageKind.PRE_VOTE,
      MessageKind.HEARTBEAT,
      MessageKind.TIMEOUT_NOW,
    ])
      driver.receive(from(2, kind, { term: 7, index: 9, logTerm: 7 }))
    driver.receive(from(2, MessageKind.APPEND, { term: 7, count: 1 }), entriesOfTerms([7]))
    driver.core.campaign()
    driver.tick(50)
    driver.settle()
    expect(driver.takeSent().filter(({ kind }) => !ASKED.includes(kind))).toEqual([])
    expect([driver.core.term, driver.log.lastIndex, driver.core.isSilent]).toEqual([0, 0, true])
  })

  test('retries until enough members have responded', () => {
    const { driver } = asking()
    driver.tick(3)
    driver.settle()
    const asked = driver.takeSent(MessageKind.RECOVERY)
    expect(asked.map(({ to }) => to)).toEqual([2, 3, 2, 3, 2, 3])
  })

  // One member of every majority that included the node must have responded.
  test.each([
    { voterCount: 2, enough: 1 },
    { voterCount: 3, enough: 2 },
    { voterCount: 4, enough: 2 },
    { voterCount: 5, enough: 3 },
  ])('of $voterCount voters waits for $enough others', ({ voterCount, enough }) => {
    const { driver, number } = asking(voterCount)
    const voters = Array.from({ length: voterCount }, (_, i) => nodeId(i + 1))
    for (let i = 1; i <= enough; i++) {
      expect(driver.core.isSilent).toBe(true)
      respond(driver, 1 + i, { term: 3, number, voters })
    }
    expect(driver.core.isSilent).toBe(false)
  })

  test('never rejoins if it is the only member', () => {
    const driver = new CoreDriver({ voters: [nodeId(1)], isRecovering: true })
    driver.core.campaign()
    driver.tick(100)
    driver.settle()
    expect([driver.core.role, driver.core.isSilent]).toEqual([Role.FOLLOWER, true])
  })

  test('ignores responses to another request, and those without a configuration', () => {
    const { driver, number } = asking()
    for (const sender of [2, 3]) respond(driver, sender, { term: 3, number: number + 1 })
    for (const sender of [2, 3])
      driver.receive(from(sender, MessageKind.RECOVERY_RESPONSE, { term: 3, context: number }))
    driver.settle()
    expect(driver.core.isSilent).toBe(true)
  })

  test('uses the newest configuration that any member knows', () => {
    const { driver, number } = asking(3)
    const voters = [1, 4, 5, 6, 7].map(nodeId)
    respond(driver, 2, { term: 3, number })
    respond(driver, 4, { term: 3, number, voters, configurationIndex: 9 })
    respond(driver, 3, { term: 3, number })
    expect(driver.core.isSilent).toBe(true)
    respond(driver, 5, { term: 3, number, voters, configurationIndex: 9 })
    respond(driver, 6, { term: 3, number, voters, configurationIndex: 9 })
    expect(driver.core.isSilent).toBe(false)
  })

  test('asks every sender if it knows no members', () => {
    const driver = new CoreDriver({ voters: [], isRecovering: true })
    driver.tick(5)
    driver.receive(from(3, MessageKind.HEARTBEAT, { term: 2 }))
    driver.tick()
    driver.settle()
    expect(driver.takeSent().map(({ kind, to }) => [kind, to])).toEqual([[MessageKind.RECOVERY, 3]])
  })

  test('enters the latest term of those that responded, and grants no vote in it', () => {
    const { driver, number } = asking()
    respond(driver, 2, { term: 4, number })
    respond(driver, 3, { term: 6, number })
    expect(driver.hardState).toMatchObject({ term: 6, vote: 1 })
    driver.takeSent()
    driver.receive(from(3, MessageKind.VOTE, { term: 6, index: 9, logTerm: 6 }))
    driver.receive(from(3, MessageKind.VOTE, { term: 8, index: 9, logTerm: 6 }))
    driver.settle()
    expect(driver.takeSent(MessageKind.VOTE_RESPONSE).map(({ term, reject }) => [term, reject])).toEqual([
      [6, true],
      [8, true],
    ])
  })

  test('acknowledges nothing to a leader that may not know of the recovery', () => {
    const { driver, number } = asking()
    respond(driver, 2, { term: 4, number })
    respond(driver, 3, { term: 4, number })
    driver.takeSent()
    const append = from(2, MessageKind.APPEND, { term: 4, count: 1 })
    driver.receive(append, entriesOfTerms([4]))
    driver.settle()
    expect([driver.takeSent(MessageKind.APPEND_RESPONSE), driver.log.lastIndex]).toEqual([[], 0])
    respond(driver, 2, { term: 4, number, leads: 1 })
    driver.receive(append, entriesOfTerms([4]))
    driver.settle()
    expect(driver.takeSent(MessageKind.APPEND_RESPONSE)).toMatchObject([{ index: 1, reject: false }])
  })

  test('follows a snapshot that its state machine has restored meanwhile, without acknowledging it', () => {
    const { driver, number } = asking()
    respond(driver, 2, { term: 4, number })
    respond(driver, 3, { term: 4, number })
    driver.receive(from(2, MessageKind.HEARTBEAT, { term: 4 }))
    driver.core.restoreSnapshot({ index: 5, term: 4, configuration: driver.core.configurationAt(0) })
    driver.settle()
    expect([driver.takeSent(MessageKind.APPEND_RESPONSE), driver.log.lastIndex]).toEqual([[], 5])
  })

  test('enters the term of the leader that sends the rejoin index', () => {
    const { driver, number } = asking()
    respond(driver, 2, { term: 4, number })
    respond(driver, 3, { term: 4, number })
    respond(driver, 3, { term: 6, number, leads: 3 })
    driver.takeSent()
    driver.receive(from(2, MessageKind.APPEND, { term: 4, count: 1 }), entriesOfTerms([4]))
    driver.settle()
    expect([driver.core.term, driver.log.lastIndex]).toEqual([6, 0])
  })

  test('acknowledges entries, but votes only once it has the entry at the rejoin index', () => {
    const { driver, number } = asking()
    respond(driver, 2, { term: 4, number, leads: 3 })
    respond(driver, 3, { term: 4, number })
    expect(driver.core.isRecovering).toBe(true)
    driver.takeSent()
    driver.receive(from(2, MessageKind.APPEND, { term: 4, count: 2, commit: 2 }), entriesOfTerms([1, 4]))
    driver.settle()
    expect(driver.takeSent(MessageKind.APPEND_RESPONSE)).toMatchObject([{ index: 2, reject: false }])
    driver.tick(40)
    expect([driver.core.role, driver.core.isRecovering]).toEqual([Role.FOLLOWER, true])
    const more = { index: 3, term: 4, kind: EntryKind.COMMAND, data: new Uint8Array(1) }
    driver.receive(from(2, MessageKind.APPEND, { term: 4, index: 2, logTerm: 4, count: 1, commit: 3 }), [
      more,
    ])
    driver.turn()
    expect(driver.core.isRecovering).toBe(true) // not on disk yet
    driver.settle()
    expect(driver.core.isRecovering).toBe(false)
    driver.timeOut()
  })

  test('believes no heartbeat of a leader that is unaware of the loss', () => {
    const log = MemoryLog.of(entriesOfTerms([1, 1, 1]))
    const driver = new CoreDriver({ log, isRecovering: true, hardState: { term: 1, vote: 0, commit: 0 } })
    driver.tick()
    driver.settle()
    const number = driver.takeSent(MessageKind.RECOVERY)[0]!.context
    for (const sender of [2, 3]) respond(driver, sender, { term: 2, number })
    driver.receive(from(2, MessageKind.HEARTBEAT, { term: 2, commit: 3, logTerm: 1, index: 3 }))
    driver.settle()
    expect(driver.core.commit).toBe(0)
  })
})

describe('the peers of a recovering node', () => {
  test('a leader resets the node’s progress, and counts it only after resending the log', () => {
    const cluster = new ScriptCluster(3)
    const leader = cluster.elect(1)
    cluster.isolate(3)
    leader.propose('a', 'b')
    cluster.settle()
    expect([leader.core.commit, leader.core.progress(nodeId(2))?.match]).toEqual([3, 3])
    const lost = cluster.restart(2, {
      log: new MemoryLog(),
      hardState: { term: 0, vote: 0, commit: 0 },
      isRecovering: true,
    })
    cluster.cut(2, 1)
    lost.tick()
    cluster.settle()
    // The recovery request has not arrived, so the leader still trusts the old acknowledgements.
    expect(leader.core.progress(nodeId(2))?.match).toBe(3)
    cluster.heal()
    cluster.tick(3)
    // The leader appended an entry for the recovery.
    expect([lost.core.isRecovering, lost.log.lastIndex, lost.core.commit]).toEqual([false, 4, 4])
    expect(leader.core.progress(nodeId(2))?.match).toBe(4)
  })

  test('a leader that is asked counts nothing that was acknowledged before', () => {
    const cluster = new ScriptCluster(3)
    const leader = cluster.elect(1)
    cluster.settle()
    expect(leader.core.progress(nodeId(2))?.match).toBe(1)
    const recovery = from(2, MessageKind.RECOVERY, { context: 77 })
    leader.receive(recovery)
    expect(leader.core.progress(nodeId(2))?.match).toBe(0)
    leader.settle()
    leader.receive(from(2, MessageKind.APPEND_RESPONSE, { term: 1, index: 1 }))
    // A repeated request does not start another recovery.
    leader.receive(recovery)
    expect(leader.core.progress(nodeId(2))?.match).toBe(1)
  })

  test('a leader sends the rejoin index and the log once others have that entry', () => {
    const cluster = new ScriptCluster(5)
    const leader = cluster.elect(1)
    cluster.isolate(4)
    leader.receive(from(5, MessageKind.RECOVERY, { context: 77 }))
    leader.settle()
    const toNode5 = (): readonly RaftMessage[] =>
      leader.sent.map(({ message }) => message).filter(({ to }) => to === nodeId(5))
    expect(toNode5()).toMatchObject([{ kind: MessageKind.RECOVERY_RESPONSE, commit: 0, hint: 0 }])
    const entry = leader.log.lastIndex
    // Two of the four other voters have the entry. Node 5 and the remaining two could still form a majority.
    leader.receive(from(2, MessageKind.APPEND_RESPONSE, { term: 1, index: entry }))
    leader.settle()
    expect(toNode5()).toHaveLength(1)
    leader.receive(from(3, MessageKind.APPEND_RESPONSE, { term: 1, index: entry }))
    leader.settle()
    expect(toNode5().slice(1)).toMatchObject([
      { kind: MessageKind.RECOVERY_RESPONSE, commit: entry, hint: 1, context: 77 },
      { kind: MessageKind.APPEND },
    ])
  })

  test('a peer that is recovering too does not respond', () => {
    const { driver } = asking()
    driver.receive(from(2, MessageKind.RECOVERY, { context: 5 }))
    driver.settle()
    expect(driver.takeSent(MessageKind.RECOVERY_RESPONSE)).toEqual([])
  })

  test('the survivor of two nodes is elected, however long the other was down', () => {
    const cluster = new ScriptCluster(2)
    const left = cluster.elect(1)
    left.propose('a')
    cluster.settle()
    cluster.isolate(2)
    cluster.tick(30)
    expect(cluster.leaders).toEqual([])
    cluster.heal()
    const lost = cluster.restart(2, {
      log: new MemoryLog(),
      hardState: { term: 0, vote: 0, commit: 0 },
      isRecovering: true,
    })
    cluster.tick(60)
    expect([left.core.role, lost.core.isRecovering]).toEqual([Role.LEADER, false])
    expect(lost.log.lastIndex).toBe(left.log.lastIndex)
  })

  test('a recovery request wakes a quiesced group', () => {
    const cluster = new ScriptCluster(3, () => ({ quiesceTicks: 3 }))
    cluster.elect(1)
    cluster.tick(20)
    expect(cluster.node(1).core.isQuiesced).toBe(true)
    const lost = cluster.restart(2, {
      log: new MemoryLog(),
      hardState: { term: 0, vote: 0, commit: 0 },
      isRecovering: true,
      quiesceTicks: 3,
    })
    cluster.tick(20)
    expect([lost.core.isRecovering, lost.core.leader, lost.core.isQuiesced]).toEqual([false, 1, true])
  })
})
