import { startChatServer } from './chat-server.js'
import { readServerSettings } from './settings.js'

/** Runs one chat server until this process receives a stop signal or its parent exits. */
export async function serve(env: NodeJS.ProcessEnv): Promise<void> {
  // Exiting immediately is safe, because all state is in the topic.
  process.once('disconnect', () => process.exit())
  const server = await startChatServer(readServerSettings(env))
  process.send?.('ready')
  const stopping = new Promise((resolve) => {
    for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, resolve)
  })
  try {
    await Promise.race([stopping, server.ended])
  } finally {
    await server.close()
    // The channel to the parent would keep this process alive.
    if (process.connected) process.disconnect?.()
  }
}
