import { randomBytes } from 'node:crypto'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'

/*
 * Simple NTP (RFC 4330): a client sends 48 bytes, and the server responds with its receive and transmit timestamps.
 * A timestamp is a 32.32 fixed-point number of seconds since 1900.
 */
const PACKET_BYTES = 48
const ORIGINATE_AT = 24
const RECEIVE_AT = 32
const TRANSMIT_AT = 40
/** The first byte of a packet: version 4 and the mode. */
const CLIENT = 0x23
const SERVER = 0x24
/** The conventional stratum of a server that uses only its local clock. */
const LOCAL_CLOCK_STRATUM = 10
const STRATUM_MAX = 15
const SECONDS_1900_TO_1970 = 2_208_988_800
const TIMEOUT_MS = 1000
const SAMPLES = 8

export interface TimeServer {
  readonly host: string
  readonly port: number
}

interface Sample {
  readonly offsetMs: number
  readonly roundTripMs: number
}

/**
 * Measures a clock's offset from an NTP server.
 * @returns the milliseconds to add to the clock, accurate to half of the shortest round-trip time
 */
export async function measureOffset(server: TimeServer, now: () => number): Promise<number> {
  const samples: Sample[] = []
  for (let i = 0; i < SAMPLES; i++) samples.push(await ask(server, now))
  return samples.reduce((best, sample) => (sample.roundTripMs < best.roundTripMs ? sample : best)).offsetMs
}

async function ask({ host, port }: TimeServer, now: () => number): Promise<Sample> {
  const socket = createSocket(host.includes(':') ? 'udp6' : 'udp4')
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  try {
    socket.connect(port, host)
    await once(socket, 'connect', { signal })
    const request = Buffer.alloc(PACKET_BYTES)
    request[0] = CLIENT
    // The server echoes this value, which matches the response to this request.
    const cookie = randomBytes(8)
    cookie.copy(request, TRANSMIT_AT)
    const sentAt = now()
    socket.send(request)
    for (;;) {
      const [response] = (await once(socket, 'message', { signal })) as [Buffer]
      const arrivedAt = now()
      if (response.length < PACKET_BYTES || !response.subarray(ORIGINATE_AT, RECEIVE_AT).equals(cookie))
        continue
      if (response[1] === 0 || response[1]! > STRATUM_MAX) throw new Error('its clock is not synchronised')
      const receivedAt = readTime(response, RECEIVE_AT)
      const respondedAt = readTime(response, TRANSMIT_AT)
      return {
        offsetMs: (receivedAt - sentAt + (respondedAt - arrivedAt)) / 2,
        roundTripMs: arrivedAt - sentAt - (respondedAt - receivedAt),
      }
    }
  } catch (error) {
    const reason = signal.aborted ? `no response within ${TIMEOUT_MS} ms` : (error as Error).message
    throw new Error(`the time server ${host}:${port} cannot be used: ${reason}`, { cause: error })
  } finally {
    socket.close()
  }
}

/** Runs an NTP server for a clock until the process exits, and returns its address. Port 0 picks a free port. */
export async function serveTime(at: TimeServer, now: () => number): Promise<TimeServer> {
  const socket = createSocket(at.host.includes(':') ? 'udp6' : 'udp4')
  socket.on('message', (request, { address, port }) => {
    const receivedAt = now()
    if (request.length < PACKET_BYTES) return
    const response = Buffer.alloc(PACKET_BYTES)
    response[0] = SERVER
    response[1] = LOCAL_CLOCK_STRATUM
    request.copy(response, ORIGINATE_AT, TRANSMIT_AT, PACKET_BYTES)
    writeTime(response, RECEIVE_AT, receivedAt)
    writeTime(response, TRANSMIT_AT, now())
    socket.send(response, port, address)
  })
  socket.bind(at.port, at.host)
  await once(socket, 'listening')
  socket.unref()
  return { host: at.host, port: socket.address().port }
}

function readTime(packet: Buffer, at: number): number {
  const seconds = packet.readUInt32BE(at) - SECONDS_1900_TO_1970
  // The NTP seconds counter wraps around in 2036.
  return ((seconds < 0 ? seconds + 2 ** 32 : seconds) + packet.readUInt32BE(at + 4) / 2 ** 32) * 1000
}

function writeTime(packet: Buffer, at: number, ms: number): void {
  packet.writeUInt32BE((Math.floor(ms / 1000) + SECONDS_1900_TO_1970) % 2 ** 32, at)
  packet.writeUInt32BE(Math.floor(((ms % 1000) / 1000) * 2 ** 32), at + 4)
}
