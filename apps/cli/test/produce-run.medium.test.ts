import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from '@jest/globals'
import { SluiceError } from '@sluice/client'
import { RateSpacer, SeededRandom, systemClock } from '@sluice/foundation'
import type { LineFormat } from '../src/commands/remote/produce/message-fields.js'
import type { NumberedMessage, Place, Target } from '../src/commands/remote/produce/message-sender.js'
import {
  batchSizeAt,
  checkLines,
  ProduceRun,
  type StartPoint,
} from '../src/commands/remote/produce/produce-run.js'
import { ProduceStateFile } from '../src/commands/remote/produce/produce-state.js'
import type { Line } from '../src/commands/remote/produce/text-lines.js'

const directory = mkdtempSync(join(tmpdir(), 'sluice-produce-'))
afterAll(() => rmSync(directory, { recursive: true, force: true }))

const FORMAT: LineFormat = { headers: {}, isJson: false }

/** Yields blocks of random sizes, like the chunks of a file. */
async function* blocksOf(texts: readonly string[], random: SeededRandom): AsyncGenerator<readonly Line[]> {
  await Promise.resolve()
  for (let at = 0; at < texts.length;) {
    const end = at + random.below(40)
    yield texts.slice(at, end).map((text, i) => ({ number: at + i + 1, text }))
    at = end
  }
}

/** Deduplicates by producer, sequence number and partition, as the cluster does. */
class StubSender {
  readonly stored = new Map<string, string>()
  readonly #producerId: number
  #turn = 0
  /** Decides the outcome of each request. */
  fate: (call: number) => 'stored' | 'lost response' | 'rejected' = () => 'stored'
  #calls = 0

  constructor(producerId: number, stored?: ReadonlyMap<string, string>) {
    this.#producerId = producerId
    this.stored = new Map(stored)
  }

  target(): Promise<Target> {
    return Promise.resolve({ producerId: this.#producerId, partition: 1 + (this.#turn++ % 5) })
  }

  async send(messages: readonly NumberedMessage[], first: number, target: Target): Promise<readonly Place[]> {
    await Promise.resolve()
    const fate = this.fate(++this.#calls)
    const details = {
      retriable: false,
      outcome: fate === 'rejected' ? ('no' as const) : ('unknown' as const),
    }
    if (fate === 'rejected') throw new SluiceError('INVALID_REQUEST', 'rejected', details)
    for (const [i, { fields }] of messages.entries()) {
      // A response can also be lost when only some partitions, or none, have stored the batch.
      if (fate === 'lost response' && i % 3 === 0) continue
      this.stored.set(`${target.producerId}/${target.partition}/${first + i}`, fields.message!)
    }
    if (fate === 'lost response') throw new SluiceError('TIMEOUT', 'no answer', details)
    return messages.map((_, offset) => ({ partition: 't.1', offset }))
  }
}

function runOf(
  texts: readonly string[],
  parts: {
    readonly sender: StubSender
    readonly stateFile: ProduceStateFile
    readonly random: SeededRandom
    readonly start?: StartPoint | undefined
    readonly signal?: AbortSignal
    readonly onProgress?: () => void
    readonly format?: LineFormat
  },
): ProduceRun {
  return new ProduceRun({
    blocks: blocksOf(texts, parts.random),
    format: FORMAT,
    rate: new RateSpacer(Number.POSITIVE_INFINITY, systemClock),
    signal: new AbortController().signal,
    clock: systemClock,
    onProgress: () => undefined,
    ...parts,
  })
}

test.each(Array.from({ length: 60 }, (_, seed) => seed))(
  'seed %i: every line is stored once despite interruptions, rejections and lost responses',
  async (seed) => {
    const random = new SeededRandom(seed)
    const texts = Array.from({ length: 300 }, (_, i) => `${i} ${random.below(3)}`)
    const stateFile = new ProduceStateFile(directory, [`seed ${seed}`])
    let stored: ReadonlyMap<string, string> = new Map()
    for (let attempt = 1; ; attempt++) {
      const state = stateFile.read()
      const start = state && { state, leftOutCount: 0, canDeduplicate: true }
      const sender = new StubSender(state?.sending?.producerId ?? attempt, stored)
      const stop = new AbortController()
      const endsAt = 1 + random.below(6)
      const how =
        attempt > 20 ? 'stored' : (['stored', 'lost response', 'rejected', 'stop'] as const)[random.below(4)]!
      if (how !== 'stop') sender.fate = (call) => (call >= endsAt ? how : 'stored')
      let batches = 0
      const onProgress = (): void => {
        if (how === 'stop' && ++batches === endsAt) stop.abort()
      }
      const run = runOf(texts, { sender, stateFile, random, start, signal: stop.signal, onProgress })
      const isDone = await run.run().then(
        () => !stop.signal.aborted,
        () => false,
      )
      stored = sender.stored
      if (isDone) break
    }
    expect([...stored.values()].sort()).toEqual([...texts].sort())
    expect(stateFile.read()).toBeUndefined()
  },
)

test('an input is resumed if it changed after the saved position, but not if it changed before it', async () => {
  const random = new SeededRandom(1)
  const stateFile = new ProduceStateFile(directory, ['changed'])
  const texts = Array.from({ length: 100 }, (_, i) => String(i))
  const first = new StubSender(1)
  first.fate = (call) => (call === 3 ? 'rejected' : 'stored')
  await expect(runOf(texts, { sender: first, stateFile, random }).run()).rejects.toThrow('rejected')
  const state = stateFile.read()!
  expect(state.storedCount).toBe(first.stored.size)

  const start = { state, leftOutCount: 0, canDeduplicate: true }
  const changes: readonly (readonly [string, readonly string[], LineFormat])[] = [
    ['a line', ['other', ...texts.slice(1)], FORMAT],
    ['a line less', texts.slice(1), FORMAT],
    ['the end', texts.slice(0, state.storedCount - 1), FORMAT],
    ['a key', texts, { ...FORMAT, key: 'k' }],
  ]
  for (const [what, changed, format] of changes) {
    const sender = new StubSender(2)
    const run = runOf(changed, { sender, stateFile, random, start, format })
    await expect(run.run()).rejects.toThrow('changed. Nothing was sent')
    expect({ what, stored: sender.stored.size, state: stateFile.read() }).toEqual({ what, stored: 0, state })
  }

  const sender = new StubSender(2)
  const longer = [...texts, 'more']
  await runOf(longer, { sender, stateFile, random, start }).run()
  expect([...first.stored.values(), ...sender.stored.values()]).toEqual(longer)
})

test('changed in-doubt lines are not resent, because the cluster would drop them as duplicates', async () => {
  const random = new SeededRandom(3)
  const stateFile = new ProduceStateFile(directory, ['doubtful'])
  const texts = Array.from({ length: 200 }, (_, i) => String(i))
  const first = new StubSender(1)
  first.fate = (call) => (call === 3 ? 'lost response' : 'stored')
  await expect(runOf(texts, { sender: first, stateFile, random }).run()).rejects.toThrow('no answer')
  const state = stateFile.read()!
  const last = state.storedCount + state.sending!.count
  const start = { state, leftOutCount: 0, canDeduplicate: true }
  const lineChanged = texts.map((text, i) => (i === last - 1 ? 'other' : text))
  for (const changed of [lineChanged, texts.slice(0, last - 1)]) {
    const sender = new StubSender(1)
    await expect(runOf(changed, { sender, stateFile, random, start }).run()).rejects.toThrow(
      `lines ${state.storedCount + 1} to`,
    )
    expect({ stored: sender.stored.size, state: stateFile.read() }).toEqual({ stored: 0, state })
  }

  const sender = new StubSender(2)
  const leftOutCount = state.sending!.count
  await runOf(lineChanged, {
    sender,
    stateFile,
    random,
    start: { state, leftOutCount, canDeduplicate: false },
  }).run()
  expect([...sender.stored.values()]).toEqual(texts.slice(last))
})

test('an invalid line is found before anything is sent', async () => {
  const format = { ...FORMAT, isJson: true }
  const lines = ['{"value":1}', '{"value":"a","key":7}']
  await expect(checkLines(blocksOf(lines, new SeededRandom(1)), format)).rejects.toThrow(
    'line 2: key must be a string',
  )
  const pairs = { ...FORMAT, keySeparator: ':' }
  await expect(checkLines(blocksOf(['a:b', 'ab'], new SeededRandom(1)), pairs)).rejects.toThrow(
    'line 2: the key separator ":" is missing',
  )
})

test('under a rate limit, a batch has the messages of a tenth of a second, and at least one', () => {
  expect([batchSizeAt(100), batchSizeAt(0.5)]).toEqual([10, 1])
})
