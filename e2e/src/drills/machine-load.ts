// Publishes numbered messages to the topics `http`, with Sluice's client, and `kafka`, with kcat, until standard input ends.
// Arguments: the hosts of the cluster, whose CA is in ca.pem. Prints `<topic> acknowledged <number>` for each message.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { Sluice } from '@sluice/client'
import { delay } from '@sluice/foundation'

const MESSAGE_BYTES = 1500
const BATCH_SIZE = 10
const PAUSE_MS = 50

const hosts = process.argv.slice(2)
const valueOf = (number: number): string => `${number} `.padEnd(MESSAGE_BYTES, 'x')

async function* batches(): AsyncGenerator<number[]> {
  for (let first = 0; !process.stdin.readableEnded; first += BATCH_SIZE) {
    yield Array.from({ length: BATCH_SIZE }, (_, i) => first + i)
    await delay(PAUSE_MS)
  }
}

async function publishOverHttp(): Promise<void> {
  const sluice = new Sluice(
    hosts.map((host) => `https://${host}:8080`),
    { timeoutMs: 120_000, caFile: 'ca.pem' },
  )
  for await (const numbers of batches()) {
    await Promise.all(numbers.map((number) => sluice.publish('http', valueOf(number))))
    for (const number of numbers) process.stdout.write(`http acknowledged ${number}\n`)
  }
  await sluice.close()
}

/** KafkaJS would keep retrying on its connection to a machine that has disappeared. */
async function publishOverKafka(): Promise<void> {
  const settings = [
    'security.protocol=SASL_SSL',
    'ssl.ca.location=ca.pem',
    'sasl.mechanism=PLAIN',
    'sasl.username=app',
    `sasl.password=${process.env['SLUICE_KEY'] ?? ''}`,
    'enable.idempotence=true',
    'socket.timeout.ms=5000',
  ].flatMap((setting) => ['-X', setting])
  const kcat = spawn('kcat', ['-P', '-E', '-vv', '-t', 'kafka', '-b', hosts.join(','), ...settings])
  const closed = once(kcat, 'close')
  createInterface(kcat.stderr).on('line', (line) => {
    const offset = /Message delivered .*\(offset (-?\d+)\)/.exec(line)?.[1]
    process.stdout.write(offset === undefined ? `${line}\n` : `kafka acknowledged ${offset}\n`)
  })
  for await (const numbers of batches()) kcat.stdin.write(`${numbers.map(valueOf).join('\n')}\n`)
  kcat.stdin.end()
  await closed
  if (kcat.exitCode !== 0) throw new Error('kcat failed.')
}

process.stdin.resume()
await Promise.all([publishOverHttp(), publishOverKafka()])
