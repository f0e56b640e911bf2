import { existsSync } from 'node:fs'

const COMMANDS = 'start (default), server, client [ADDRESS …]'

/** Settings can also come from `.env` in the working directory. Environment variables take precedence. */
if (existsSync('.env')) process.loadEnvFile()

const [command = 'start', ...words] = process.argv.slice(2)
try {
  switch (command) {
    case 'start':
      await (await import('./start.js')).start(process.env)
      break
    case 'server':
      await (await import('./serve.js')).serve(process.env)
      break
    case 'client':
      await (await import('./terminal.js')).runTerminal(words, process.env)
      break
    default:
      throw new Error(`Unknown command "${command}". The commands are: ${COMMANDS}.`)
  }
} catch (error) {
  console.error(error instanceof Error ? error.message : error)
  // Open connections would keep the process alive, and a failed server would never be restarted.
  process.exit(1)
}
