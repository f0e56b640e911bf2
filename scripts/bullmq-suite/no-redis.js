/** Replaces `ioredis`. Many tests create a client only to pass it as `connection`, and to delete their keys. */
import { EventEmitter } from 'node:events'
import { Readable } from 'node:stream'

export class Cluster extends EventEmitter {}

export default class NoRedis extends EventEmitter {
  scanStream = () => Readable.from([])
  quit = () => Promise.resolve()
  disconnect = () => undefined
}
