import type { Sluice } from '@sluice/client'

export interface Leased {
  readonly message: string
  readonly ack_id: string
  readonly job_id: string
  readonly receipt_id?: string
  readonly previous_lease_expired?: true
  readonly stalls_left?: number
}

export async function joinGroup(sluice: Sluice, topic: string, settings: object = {}) {
  const body = { topic, group: 'workers', ack: 'each', ...settings }
  const response = await sluice.request('POST', '/consumer/register', body)
  const { consumer_id } = response
  const send = (route: string, more: object = {}) =>
    sluice.request('POST', `/consumer/${route}`, { topic, consumer_id, ...more })
  const take = async (max_messages = 1000) =>
    (await send('consume', { max_messages }))['messages'] as readonly Leased[]
  const settle = (route: string, messages: readonly Leased[], more = {}) =>
    send(route, { ack_ids: messages.map(({ ack_id }) => ack_id), ...more })
  /** Acknowledges everything, and returns each response's messages. */
  const drain = async () => {
    const responses: string[][] = []
    for (let messages = await take(); messages.length > 0; messages = await take()) {
      responses.push(messages.map(({ message }) => message))
      await settle('ack', messages)
    }
    return responses
  }
  return { consumer_id, response, send, take, settle, drain }
}
