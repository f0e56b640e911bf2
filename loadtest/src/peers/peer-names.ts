import { InvalidArgumentError } from 'commander'

export const PEER_NAMES = ['nats', 'rabbitmq'] as const
export type PeerName = (typeof PEER_NAMES)[number]

/** Parses a list such as `nats,rabbitmq`. */
export function parsePeers(text: string): PeerName[] {
  const names = text.split(',').map((part) => {
    const name = PEER_NAMES.find((known) => known === part.trim())
    if (name === undefined) throw new InvalidArgumentError(`The peers are ${PEER_NAMES.join(', ')}.`)
    return name
  })
  return [...new Set(names)]
}
