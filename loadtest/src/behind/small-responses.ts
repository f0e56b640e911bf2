import { autocannon, type AutocannonClient } from '../autocannon.js'
import type { ReaderGroup, Reading } from './reading.js'

const CALL_TIMEOUT_SECONDS = 30

/** Consumes one message per request, with one connection per worker and little client CPU time. */
export async function readSmallResponses(url: string, reading: Reading): Promise<void> {
  const readers = reading.groups.flatMap((group) => Array.from({ length: group.readers }, () => group))
  const clients: AutocannonClient[] = []
  reading.begin()
  const instance = autocannon({
    url: `${url}/consumer/consume`,
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    connections: readers.length,
    duration: reading.seconds + CALL_TIMEOUT_SECONDS,
    timeout: CALL_TIMEOUT_SECONDS,
    sampleInt: 100,
    setupClient: (client) => {
      const group = readers[clients.length]!
      clients.push(client)
      ask(client, group, reading)
    },
  })
  let responses = 0
  instance.on('response', (_client: unknown, _status: number, _bytes: number, latencyMs: number) => {
    responses++
    reading.took(latencyMs)
  })
  instance.on('reqError', (error: Error) => reading.failed(error.message))
  // Let each request in flight complete before its connection closes, so that no message is lost.
  const timer = setTimeout(() => clients.forEach(stopAfterCall), reading.seconds * 1000)
  const result = await instance
  clearTimeout(timer)
  const pending = result.requests.sent - responses - result.errors
  if (pending > 0) reading.failed('the connection was closed without a response', pending)
}

/** Points a connection at its group's current consumer. */
function ask(client: AutocannonClient, group: ReaderGroup, reading: Reading): void {
  const { consumer } = group
  if (consumer === undefined) {
    stopAfterCall(client)
    return
  }
  const body = JSON.stringify({ consumer_id: consumer.id, topic_name: reading.topic })
  const onResponse = (status: number, response: string): void => {
    reading.responded(group, consumer, status, response)
    if (group.consumer !== consumer) ask(client, group, reading)
  }
  client.setRequests([{ body, onResponse }])
}

function stopAfterCall(client: AutocannonClient): void {
  client.responseMax = 1
}
