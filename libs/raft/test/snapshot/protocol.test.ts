import { describe, expect, test } from '@jest/globals'
import { TokenBucket } from '@sluice/foundation'
import type { NodeId } from '../../src/core/types.js'
import { SnapshotBusyError } from '../../src/snapshot/errors.js'
import {
  type ChunkFrame,
  type OfferFrame,
  type ReceiverFrame,
  SnapshotFrameKind,
  SnapshotRejection,
} from '../../src/snapshot/frame.js'
import { Gate } from '../../src/snapshot/gate.js'
import { type ReceiverLimits, SnapshotReceiver } from '../../src/snapshot/snapshot-receiver.js'
import { type SenderLimits, type SenderStep, SnapshotSender } from '../../src/snapshot/snapshot-sender.js'
import { dataOf, GROUP, groupId, metaOf, OTHER_UUID, UUID } from './fixture.js'

const TRANSFER = { epoch: 5, sequence: 1 }
const HEAD = { group: GROUP, transfer: TRANSFER }
const CONTENT = { id: dataOf(16), sizeBytes: 1000, crc: undefined }
const DATA = dataOf(1000)
const { ACCEPT, ACK, CANCEL, CHUNK, DONE, OFFER, REJECT } = SnapshotFrameKind

function accept(offset: number): ReceiverFrame {
  return { kind: ACCEPT, ...HEAD, offset }
}

function ack(offset: number, isGap = false): ReceiverFrame {
  return { kind: ACK, ...HEAD, offset, isGap }
}

function reject(reason: SnapshotRejection): ReceiverFrame {
  return { kind: REJECT, ...HEAD, reason }
}

/** A sender whose source returns data immediately. */
class Sending {
  readonly budget: TokenBucket
  readonly #bytesPerTick: number
  readonly sender: SnapshotSender
  outcome: SenderStep['outcome']

  constructor(limits: Partial<SenderLimits> = {}, budget = { bytesPerTick: 1e6, bytesMax: 1e6 }) {
    this.budget = new TokenBucket(Math.max(budget.bytesPerTick, budget.bytesMax))
    this.#bytesPerTick = budget.bytesPerTick
    this.sender = new SnapshotSender({
      group: GROUP,
      uuid: UUID,
      term: 3,
      meta: metaOf(10),
      content: CONTENT,
      transfer: TRANSFER,
      budget: this.budget,
      limits: {
        chunkBytes: 100,
        windowBytes: 300,
        retransmitTicks: 5,
        busyTicks: 7,
        silentTicksMax: 50,
        ...limits,
      },
    })
  }

  /** The kinds of the pending frames, or the offsets of chunks. */
  get sent(): (string | number)[] {
    const sent: (string | number)[] = []
    for (;;) {
      const { frames, read, outcome } = this.sender.take()
      for (const frame of frames) {
        if (frame.kind === CHUNK) {
          expect(frame.data).toEqual(DATA.subarray(frame.offset, frame.offset + frame.data.length))
          sent.push(frame.offset)
        } else sent.push(frame.kind === OFFER ? 'offer' : 'cancel')
      }
      this.outcome ??= outcome
      if (read !== undefined) this.sender.loaded(DATA.subarray(read.offset, read.offset + read.lengthBytes))
      else if (frames.length === 0) return sent
    }
  }

  after(...frames: readonly ReceiverFrame[]): (string | number)[] {
    for (const frame of frames) this.sender.receive(frame)
    return this.sent
  }

  ticks(count: number): (string | number)[] {
    for (let i = 0; i < count; i++) {
      this.budget.add(this.#bytesPerTick)
      this.sender.tick()
    }
    return this.sent
  }
}

describe('a sender', () => {
  test('offers, sends what its window holds, and more with each acknowledgement', () => {
    const sending = new Sending()
    expect(sending.sent).toEqual(['offer'])
    expect(sending.after(accept(0))).toEqual([0, 100, 200])
    expect(sending.after(ack(100))).toEqual([300])
    expect(sending.after(ack(100), ack(50))).toEqual([])
    expect(sending.after(ack(400))).toEqual([400, 500, 600])
    expect(sending.after(ack(700))).toEqual([700, 800, 900])
    expect(sending.after(ack(1000))).toEqual([])
    expect(sending.outcome).toBeUndefined()
    expect(sending.after({ kind: DONE, ...HEAD })).toEqual([])
    expect(sending.outcome).toEqual({ kind: 'sent' })
    expect(sending.after(accept(0))).toEqual([])
    expect(sending.ticks(100)).toEqual([])
  })

  test('resumes at the receiver’s offset', () => {
    const sending = new Sending()
    expect(sending.after(accept(850))).toEqual(['offer', 850, 950])
    expect(new Sending().after(accept(1000))).toEqual(['offer'])
  })

  test('retransmits after a timeout, and offers again if that fails', () => {
    const sending = new Sending()
    sending.after(accept(0))
    expect(sending.ticks(4)).toEqual([])
    expect(sending.ticks(1)).toEqual(['offer', 0, 100, 200])
    expect(sending.after(ack(100))).toEqual([300])
    expect(sending.ticks(4)).toEqual([])
    expect(sending.ticks(1)).toEqual(['offer', 100, 200, 300])
  })

  test('retransmits from a gap once per tick, however many frames report it', () => {
    const sending = new Sending()
    sending.after(accept(0), ack(100))
    expect(sending.after(ack(100, true), ack(100, true), ack(100, true))).toEqual([100, 200, 300])
    expect(sending.after(ack(100, true))).toEqual([])
    sending.ticks(1)
    expect(sending.after(ack(200, true))).toEqual([200, 300, 400])
  })

  test('believes a receiver that lost what it had acknowledged', () => {
    const sending = new Sending()
    sending.after(accept(0), ack(300))
    expect(sending.after(accept(100))).toEqual([100, 200, 300])
    sending.after(ack(1000))
    expect(sending.after(accept(900))).toEqual([900])
  })

  test('ignores what is not about its transfer, or beyond its end', () => {
    const sending = new Sending()
    expect(sending.sent).toEqual(['offer'])
    expect(sending.after({ ...accept(0), transfer: { epoch: 5, sequence: 2 } })).toEqual([])
    expect(sending.after({ ...accept(0), transfer: { epoch: 6, sequence: 1 } })).toEqual([])
    expect(sending.after(accept(1001), ack(5000))).toEqual([])
    expect(sending.after({ kind: DONE, group: GROUP, transfer: { epoch: 5, sequence: 2 } })).toEqual([])
    expect(sending.outcome).toBeUndefined()
  })

  test('offers again to a receiver that does not know the transfer, once for all its rejections', () => {
    const sending = new Sending()
    sending.after(accept(0))
    const unknown = reject(SnapshotRejection.UNKNOWN_TRANSFER)
    expect(sending.after(unknown, unknown, unknown)).toEqual(['offer'])
    expect(sending.after(ack(100))).toEqual([])
    expect(sending.after(accept(200))).toEqual([200, 300, 400])
  })

  test('retries a busy receiver until a timeout', () => {
    const sending = new Sending({ busyTicksMax: 30 })
    sending.after(reject(SnapshotRejection.BUSY))
    for (let asked = 0; asked < 4; asked++) {
      expect(sending.ticks(6)).toEqual([])
      expect(sending.ticks(1)).toEqual(['offer'])
      sending.after(reject(SnapshotRejection.BUSY))
    }
    expect(sending.ticks(2)).toEqual(['cancel'])
    expect(sending.outcome).toMatchObject({ kind: 'failed', error: { reason: 'peer-busy' } })
  })

  test.each([
    [SnapshotRejection.FOREIGN_GROUP, 'foreign-group'],
    [SnapshotRejection.UNKNOWN_GROUP, 'unknown-group'],
    [SnapshotRejection.STALE_TERM, 'stale-term'],
    [SnapshotRejection.SUPERSEDED, 'superseded'],
    [SnapshotRejection.TOO_LARGE, 'too-large'],
    [SnapshotRejection.STORAGE, 'receiver-storage'],
    [SnapshotRejection.DAMAGED, 'damaged'],
  ] as const)('ends by rejection %i with reason %s', (rejection, reason) => {
    const sending = new Sending()
    sending.after(accept(0), reject(rejection))
    expect(sending.outcome).toMatchObject({ kind: 'failed', error: { reason } })
    expect(sending.sender.isEnded).toBe(true)
  })

  test('never times out while it only waits for bandwidth', () => {
    const sending = new Sending({ silentTicksMax: 10 }, { bytesPerTick: 1, bytesMax: 100 })
    expect(sending.after(accept(0))).toEqual(['offer', 0])
    sending.after(ack(100))
    const sent: (string | number)[] = []
    for (let tick = 0; tick < 99; tick++) {
      sent.push(...sending.ticks(1))
      sending.after(ack(100))
    }
    expect(sent.filter((what) => what !== 'offer')).toEqual([])
    expect(sent.length).toBeGreaterThan(10)
    expect(sending.ticks(1)).toContain(100)
    expect(sending.outcome).toBeUndefined()
  })

  test('refunds the bandwidth of unsent data', () => {
    const sending = new Sending({}, { bytesPerTick: 0, bytesMax: 1000 })
    const { sender, budget } = sending
    sending.after(accept(900))
    sender.receive(ack(950, true))
    const { read } = sender.take()
    expect(read).toEqual({ offset: 950, lengthBytes: 50 })
    sender.linkLost()
    sender.loaded(DATA.subarray(950))
    expect(budget.take(900)).toBe(true)
    expect(budget.take(1)).toBe(false)
    budget.add(900)
    sender.receive(accept(0))
    expect(sender.take().read).toEqual({ offset: 0, lengthBytes: 100 })
    sender.cancel()
    expect(budget.take(900)).toBe(true)
  })

  test('waits for the next tick when the link is full, and then resends the dropped data', () => {
    const sending = new Sending()
    sending.after(accept(0), ack(300))
    sending.sender.unsent({ kind: CHUNK, ...HEAD, offset: 400, data: DATA.subarray(400, 500) })
    expect(sending.after(ack(400))).toEqual([])
    expect(sending.ticks(1)).toEqual([400, 500, 600])
  })

  test('offers after a lost link, and sends nothing else before it is accepted', () => {
    const sending = new Sending()
    sending.after(accept(0))
    sending.sender.linkLost()
    expect(sending.after(ack(100))).toEqual([])
    expect(sending.ticks(1)).toEqual(['offer'])
    expect(sending.after(accept(300))).toEqual([300, 400, 500])
  })
})

const FROM = 1 as NodeId
const OTHER = 2 as NodeId

function offer(change: Partial<OfferFrame> = {}): OfferFrame {
  return { kind: OFFER, ...HEAD, uuid: UUID, term: 3, meta: metaOf(10), content: CONTENT, ...change }
}

function chunk(offset: number, end: number): ChunkFrame {
  return { kind: CHUNK, ...HEAD, offset, data: dataOf(2000).subarray(offset, end) }
}

function receiving(limits: Partial<ReceiverLimits> = {}): SnapshotReceiver {
  return new SnapshotReceiver({ uuidOf: (group) => (group === GROUP + 100 ? undefined : UUID), limits })
}

/** Summarises the pending actions. */
function wanted(receiver: SnapshotReceiver): string[] {
  return receiver.take().map((action) => {
    switch (action.kind) {
      case 'send': {
        const { frame, peer } = action
        const name = Object.entries(SnapshotFrameKind)
          .find(([, kind]) => kind === frame.kind)![0]
          .toLowerCase()
        const what =
          frame.kind === REJECT
            ? Object.entries(SnapshotRejection).find(([, reason]) => reason === frame.reason)![0]
            : 'offset' in frame
              ? frame.offset
              : ''
        return `${name} ${what}${frame.kind === ACK && frame.isGap ? ' gap' : ''} to ${peer}`.replace(
          '  ',
          ' ',
        )
      }
      case 'write':
        return `write ${action.offset}-${action.offset + action.data.length}`
      case 'end':
        return action.keep ? 'suspend' : 'abort'
      default:
        return action.kind
    }
  })
}

describe('a receiver', () => {
  test('writes what follows, acknowledges what is written, and finishes', () => {
    const receiver = receiving()
    receiver.receive(FROM, offer())
    expect(wanted(receiver)).toEqual(['open'])
    receiver.receive(FROM, chunk(0, 100))
    expect(wanted(receiver)).toEqual([])
    receiver.opened(1, 300)
    expect(wanted(receiver)).toEqual(['accept 300 to 1'])
    receiver.receive(FROM, chunk(300, 400))
    receiver.receive(FROM, chunk(400, 1000))
    expect(wanted(receiver)).toEqual(['write 300-400', 'write 400-1000'])
    receiver.written(1, 400)
    expect(wanted(receiver)).toEqual(['ack 400 to 1'])
    receiver.written(1, 1000)
    expect(wanted(receiver)).toEqual(['ack 1000 to 1', 'finish'])
    receiver.receive(FROM, offer())
    expect(wanted(receiver)).toEqual(['ack 1000 to 1'])
    expect(receiver.finished(1)).toMatchObject({ from: FROM, offer: { term: 3 } })
    expect(wanted(receiver)).toEqual(['done to 1'])
    receiver.receive(FROM, chunk(0, 100))
    receiver.receive(FROM, offer())
    expect(wanted(receiver)).toEqual(['done to 1', 'done to 1'])
    receiver.released(1)
    expect(receiver.count).toBe(0)
    receiver.receive(FROM, offer())
    receiver.receive(FROM, chunk(0, 100))
    expect(wanted(receiver)).toEqual(['done to 1', 'done to 1'])
  })

  test('drops duplicate and out-of-order chunks, and keeps the new part of an overlap', () => {
    const receiver = receiving()
    receiver.receive(FROM, offer())
    receiver.opened(1, 200)
    wanted(receiver)
    receiver.receive(FROM, chunk(0, 200))
    receiver.receive(FROM, chunk(201, 300))
    receiver.receive(FROM, chunk(100, 250))
    receiver.receive(FROM, chunk(300, 400))
    expect(wanted(receiver)).toEqual([
      'ack 200 to 1',
      'ack 200 gap to 1',
      'write 200-250',
      'ack 250 gap to 1',
    ])
  })

  test('limits the data that waits for the disk', () => {
    const receiver = receiving({ bufferBytesMax: 250 })
    receiver.receive(FROM, offer())
    receiver.opened(1, 0)
    wanted(receiver)
    for (let at = 0; at < 500; at += 100) receiver.receive(FROM, chunk(at, at + 100))
    expect(wanted(receiver)).toEqual(['write 0-100', 'write 100-200', 'ack 200 gap to 1', 'ack 200 gap to 1'])
    receiver.written(1, 100)
    receiver.receive(FROM, chunk(200, 300))
    expect(wanted(receiver)).toEqual(['ack 100 to 1', 'write 200-300'])
  })

  test('ends a transfer whose data goes beyond the size it was offered with', () => {
    const receiver = receiving()
    receiver.receive(FROM, offer())
    receiver.opened(1, 900)
    wanted(receiver)
    receiver.receive(FROM, chunk(900, 1001))
    expect(wanted(receiver)).toEqual(['reject DAMAGED to 1', 'abort'])
    receiver.written(1, 1000)
    expect(wanted(receiver)).toEqual([])
  })

  test('accepts data only after an offer, and only from its sender', () => {
    const receiver = receiving()
    receiver.receive(FROM, chunk(0, 100))
    expect(wanted(receiver)).toEqual(['reject UNKNOWN_TRANSFER to 1'])
    receiver.receive(FROM, offer())
    receiver.opened(1, 0)
    wanted(receiver)
    receiver.receive(OTHER, chunk(0, 100))
    receiver.receive(OTHER, { kind: CANCEL, ...HEAD })
    receiver.receive(FROM, { kind: CANCEL, group: GROUP, transfer: { epoch: 5, sequence: 9 } })
    expect(wanted(receiver)).toEqual(['reject UNKNOWN_TRANSFER to 2'])
    receiver.receive(FROM, { kind: CANCEL, ...HEAD })
    expect(wanted(receiver)).toEqual(['suspend'])
  })

  test('rejects foreign snapshots, and those over its limits', () => {
    const receiver = receiving({ transfersMax: 1, snapshotBytesMax: 2000 })
    receiver.receive(FROM, offer({ uuid: OTHER_UUID }))
    receiver.receive(FROM, offer({ group: groupId(GROUP + 100) }))
    receiver.receive(FROM, offer({ content: { ...CONTENT, sizeBytes: 2001 } }))
    receiver.receive(FROM, offer())
    receiver.receive(FROM, offer({ group: groupId(GROUP + 1) }))
    expect(wanted(receiver)).toEqual([
      'reject FOREIGN_GROUP to 1',
      'reject UNKNOWN_GROUP to 1',
      'reject TOO_LARGE to 1',
      'open',
      'reject BUSY to 1',
    ])
  })

  test('gives a free slot to the oldest offer that it had no room for', () => {
    const receiver = receiving({ transfersMax: 1 })
    receiver.receive(FROM, offer())
    receiver.receive(OTHER, offer({ group: groupId(GROUP + 1) }))
    receiver.receive(FROM, offer({ group: groupId(GROUP + 2) }))
    receiver.receive(OTHER, offer({ group: groupId(GROUP + 1) }))
    wanted(receiver)
    receiver.released(1)
    expect(receiver.take()).toMatchObject([{ kind: 'open', offer: { group: GROUP + 1 } }])
    receiver.opened(2, 0)
    expect(wanted(receiver)).toEqual(['accept 0 to 2'])
    receiver.released(2)
    expect(receiver.take()).toMatchObject([{ kind: 'open', offer: { group: GROUP + 2 } }])
  })

  test.each<[string, (receiver: SnapshotReceiver) => void]>([
    ['its sender cancels it', (it) => it.receive(FROM, { kind: CANCEL, ...HEAD })],
    ['its sender falls silent', (it) => Array.from({ length: 30 }, () => it.tick())],
    ['its group is closed', (it) => it.cancel(GROUP)],
    ['the receiver is closed', (it) => it.close()],
  ])('forgets a waiting offer when %s', (_, end) => {
    const receiver = receiving({ transfersMax: 1 })
    receiver.receive(FROM, offer({ group: groupId(GROUP + 1) }))
    receiver.receive(FROM, offer())
    end(receiver)
    wanted(receiver)
    receiver.released(1)
    expect(wanted(receiver)).toEqual([])
  })

  test('prefers a later term and a later transfer, and ignores an earlier one', () => {
    const receiver = receiving()
    const later = offer({ transfer: { epoch: 5, sequence: 2 }, meta: metaOf(20) })
    receiver.receive(FROM, offer({ transfer: { epoch: 5, sequence: 1 } }))
    wanted(receiver)
    receiver.receive(FROM, later)
    expect(wanted(receiver)).toEqual(['reject SUPERSEDED to 1', 'abort', 'open'])
    receiver.receive(FROM, offer({ transfer: { epoch: 5, sequence: 1 } }))
    expect(wanted(receiver)).toEqual([])
    receiver.receive(OTHER, offer({ term: 2 }))
    expect(wanted(receiver)).toEqual(['reject STALE_TERM to 2'])
    receiver.receive(OTHER, offer({ term: 4, meta: metaOf(5) }))
    expect(wanted(receiver)).toEqual(['reject SUPERSEDED to 1', 'abort', 'open'])
    // The first two file operations complete after their transfers were superseded.
    receiver.opened(1, 0)
    receiver.failed(2, SnapshotRejection.STORAGE)
    expect(wanted(receiver)).toEqual([])
  })

  test('continues with the same content from another sender', () => {
    const receiver = receiving()
    receiver.receive(FROM, offer())
    receiver.opened(1, 0)
    receiver.receive(FROM, chunk(0, 100))
    receiver.written(1, 100)
    wanted(receiver)
    const taken = offer({ term: 4, transfer: { epoch: 8, sequence: 1 } })
    receiver.receive(OTHER, taken)
    expect(wanted(receiver)).toEqual(['reject SUPERSEDED to 1', 'accept 100 to 2'])
    receiver.receive(FROM, chunk(100, 200))
    receiver.receive(OTHER, { ...chunk(100, 200), transfer: taken.transfer })
    expect(wanted(receiver)).toEqual(['reject UNKNOWN_TRANSFER to 1', 'write 100-200'])
  })

  test('accepts no other snapshot while one is being finished or restored', () => {
    const receiver = receiving()
    receiver.receive(FROM, offer())
    receiver.opened(1, 1000)
    wanted(receiver)
    const newer = offer({ transfer: { epoch: 5, sequence: 2 }, meta: metaOf(20) })
    receiver.receive(FROM, newer)
    expect(wanted(receiver)).toEqual(['reject BUSY to 1'])
    receiver.finished(1)
    receiver.receive(FROM, newer)
    expect(wanted(receiver)).toEqual(['done to 1', 'reject BUSY to 1'])
    receiver.released(1)
    receiver.receive(FROM, newer)
    expect(wanted(receiver)).toEqual(['open'])
  })

  test('frees a silent sender’s slot, unless a disk operation is in flight', () => {
    const receiver = receiving({ silentTicksMax: 3 })
    receiver.receive(FROM, offer())
    for (let i = 0; i < 10; i++) receiver.tick()
    expect(wanted(receiver)).toEqual(['open'])
    receiver.opened(1, 0)
    receiver.tick()
    receiver.tick()
    receiver.receive(FROM, chunk(500, 600))
    receiver.tick()
    receiver.tick()
    expect(wanted(receiver)).toEqual(['accept 0 to 1', 'ack 0 gap to 1'])
    receiver.tick()
    expect(wanted(receiver)).toEqual(['suspend'])
    expect(receiver.count).toBe(0)
  })

  test('delivers nothing to a group that was closed meanwhile', () => {
    const receiver = receiving()
    receiver.receive(FROM, offer())
    receiver.opened(1, 1000)
    wanted(receiver)
    receiver.cancel(GROUP)
    expect(wanted(receiver)).toEqual(['suspend'])
    expect(receiver.finished(1)).toBeUndefined()
    expect(receiver.failed(1, SnapshotRejection.STORAGE)).toBeUndefined()
    expect(wanted(receiver)).toEqual([])
  })

  test('tells the sender what failed, and begins again with the next offer', () => {
    const receiver = receiving()
    receiver.receive(FROM, offer())
    expect(receiver.failed(1, SnapshotRejection.STORAGE)).toMatchObject({ from: FROM })
    receiver.receive(FROM, offer())
    expect(wanted(receiver)).toEqual(['open', 'reject STORAGE to 1', 'open'])
  })
})

describe('a gate', () => {
  test('limits concurrency, keeps the order, and rejects work when its queue is full', async () => {
    const gate = new Gate({ roomMax: 2, waitingMax: 2 })
    const ends = Array.from({ length: 4 }, () => Promise.withResolvers<undefined>())
    const begun: number[] = []
    const runs = ends.map((end, i) =>
      gate.run(() => {
        begun.push(i)
        return end.promise
      }),
    )
    expect(begun).toEqual([0, 1])
    await expect(gate.run(() => Promise.resolve())).rejects.toThrow(SnapshotBusyError)
    ends[1]!.reject(new Error('it failed'))
    await expect(runs[1]).rejects.toThrow('it failed')
    expect(begun).toEqual([0, 1, 2])
    for (const end of [ends[0]!, ends[2]!, ends[3]!]) end.resolve(undefined)
    await Promise.all([runs[0], runs[2], runs[3]])
    expect(begun).toEqual([0, 1, 2, 3])
    await gate.run(() => Promise.resolve())
  })
})
