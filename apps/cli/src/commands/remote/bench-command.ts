import { randomBytes } from 'node:crypto'
import type { Sluice } from '@sluice/client'
import type { Clock } from '@sluice/foundation'
import { type Command, InvalidArgumentError } from 'commander'
import { printRows, remoteCommand, type RemoteContext } from './remote-command.js'
import { counted } from '../../terminal/amount-text.js'

interface BenchFlags {
  readonly messages: number
  readonly size: number
  readonly partitions: number
}

/** Number of messages that are published one at a time to measure latency. */
const SINGLE_COUNT = 200

export function addBenchCommand(program: Command, context: RemoteContext & { readonly clock: Clock }): void {
  const command = program
    .command('bench')
    .description(
      'measure publish and consume throughput and publish latency from this machine, using a temporary topic',
    )
    .option('--messages <number>', 'number of messages', wholeNumber(1, 100_000_000), 100_000)
    .option('--size <bytes>', 'size of each message', wholeNumber(1, 1_000_000), 100)
    .option('--partitions <number>', 'number of partitions of the topic', wholeNumber(1, 64), 3)
  remoteCommand<BenchFlags>(command, context, async (sluice, flags) => {
    const topic = `bench-${randomBytes(6).toString('hex')}`
    await sluice.createTopic(topic, { partitions: flags.partitions })
    try {
      const response = await measure({ sluice, topic, flags, clock: context.clock })
      const rate = (name: string, perSecond: number): string[] => [
        name,
        perSecond.toLocaleString('en'),
        ((perSecond * flags.size) / 1e6).toFixed(1),
      ]
      printRows(context, flags, {
        rows: [
          ['', 'messages/s', 'MB/s'],
          rate('publish', response.published_per_second),
          rate('read', response.read_per_second),
        ],
        response,
      })
      if (flags.json !== true)
        context.say(
          `Publish latency, one message at a time: p50 ${response.publish_ms_p50} ms, p99 ${response.publish_ms_p99} ms.`,
        )
    } finally {
      await sluice.request('DELETE', `/topics/${topic}`)
    }
  })
}

async function measure(parts: {
  readonly sluice: Sluice
  readonly topic: string
  readonly flags: BenchFlags
  readonly clock: Clock
}) {
  const { sluice, topic, flags, clock } = parts
  const { messages, size } = flags
  const value = 'x'.repeat(size)
  const rateSince = (startedAt: number): number =>
    Math.round(messages / ((clock.monotonic() - startedAt) / 1000))
  const source = function* () {
    for (let i = 0; i < messages; i++) yield { value }
  }
  const publishing = clock.monotonic()
  await sluice.publishAll(topic, source())
  const published = rateSince(publishing)

  const reading = clock.monotonic()
  let count = 0
  const all = sluice.subscribe(topic, { follow: false })
  while ((await all.next()).done !== true) count++
  const read = rateSince(reading)
  if (count !== messages)
    throw new Error(
      `${counted(messages, 'message was', 'messages were')} published, but ${counted(count, 'was', 'were')} consumed`,
    )

  const times: number[] = []
  for (let i = 0; i < SINGLE_COUNT; i++) {
    const startedAt = clock.monotonic()
    await sluice.publish(topic, value)
    times.push(clock.monotonic() - startedAt)
  }
  times.sort((a, b) => a - b)
  const within = (share: number): number => Number(times[Math.floor(share * SINGLE_COUNT)]!.toFixed(1))
  return {
    messages,
    size,
    published_per_second: published,
    read_per_second: read,
    publish_ms_p50: within(0.5),
    publish_ms_p99: within(0.99),
  }
}

function wholeNumber(min: number, max: number): (text: string) => number {
  return (text) => {
    if (/^[0-9]{1,9}$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text)
    throw new InvalidArgumentError(`It must be a whole number from ${min} to ${max}.`)
  }
}
