import { existsSync, readFileSync } from 'node:fs'
import { parseEnv } from 'node:util'
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js'

const COMMANDS = 'start (default), server, client [ADDRESS …]'

/** Settings can also come from `.env` in the working directory. Environment variables take precedence. */
function envFile(): NodeJS.Dict<string> {
  if (!existsSync('.env')) return {}
  const bytes = readFileSync('.env')
  try {
    return parseEnv(new TextDecoder(getBOMEncoding(bytes) ?? 'utf-8', { fatal: true }).decode(bytes))
  } catch (cause) {
    throw new Error('.env is not valid text. Save it as UTF-8.', { cause })
  }
}

const [command = 'start', ...words] = process.argv.slice(2)
try {
  for (const [name, value] of Object.entries(envFile())) process.env[name] ??= value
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
