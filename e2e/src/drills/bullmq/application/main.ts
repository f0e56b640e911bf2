/** One process of a BullMQ application. It serves its parent's requests, and its argument is a `Server` as JSON. */
import { messageOf } from '@sluice/foundation'
import { Application } from './application.js'
import type { Notification, Request, Response, Server } from './protocol.js'

const send = (message: Response | Notification): Promise<void> =>
  new Promise((resolve) => process.send!(message, () => resolve()))

const application = new Application(JSON.parse(process.argv[2]!) as Server, send)

async function serve({ id, method, args }: Request): Promise<void> {
  try {
    const call = Reflect.get(application, method) as (...args: readonly unknown[]) => unknown
    await send({ kind: 'response', id, value: await call.call(application, ...args) })
  } catch (error) {
    await send({ kind: 'response', id, error: messageOf(error) })
  }
}

process.on('message', (request: Request) => void serve(request))
process.on('disconnect', () => process.exit())
