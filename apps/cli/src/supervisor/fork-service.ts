import { type ChildProcess, fork } from 'node:child_process'
import { messageOf } from '@sluice/foundation'
import type { Launcher } from './launcher.js'
import { LineSplitter } from './line-splitter.js'
import { allocatorSettings, nodeArguments } from './process-settings.js'

/**
 * Runs a service as a child process. The child stops when its IPC channel disconnects, so it cannot outlive the
 * supervisor. It has its own process group, so that Ctrl-C reaches only the supervisor, which then stops the children
 * in order.
 */
export const forkService: Launcher = ({ kind, script, args, env }, onLine) => {
  const ended = Promise.withResolvers<string>()
  let child: ChildProcess | undefined
  try {
    child = fork(script, [...args], {
      env: { ...allocatorSettings(kind), ...env },
      execArgv: [...nodeArguments(kind, env, (text) => onLine(text, true))],
      stdio: ['ignore', 'pipe', 'pipe', 'ipc'],
      detached: true,
    })
    watch(child, onLine, (how) => ended.resolve(how))
  } catch (error) {
    // `fork` can throw, for example when the system's process limit is reached.
    onLine(messageOf(error), true)
    ended.resolve('cannot be started')
  }
  return {
    pid: child?.pid,
    ended: ended.promise,
    mayListen: () => true,
    terminate: () => child?.kill('SIGTERM'),
    kill: () => child?.kill('SIGKILL'),
  }
}

function watch(child: ChildProcess, onLine: Parameters<Launcher>[1], onEnd: (how: string) => void): void {
  const out = new LineSplitter((line) => onLine(line, false))
  const err = new LineSplitter((line) => onLine(line, true))
  child.stdout?.on('data', (chunk: Buffer) => out.write(chunk))
  child.stderr?.on('data', (chunk: Buffer) => err.write(chunk))
  for (const stream of [child.stdout, child.stderr])
    stream?.on('error', (error) => onLine(messageOf(error), true))
  child.on('error', (error) => {
    onLine(messageOf(error), true)
    if (child.pid === undefined) onEnd('cannot be started')
  })
  // 'close' is emitted after 'exit', once all output of the process has been read.
  child.once('close', (code, signal) => {
    out.end()
    err.end()
    onEnd(signal === null ? `exited with code ${code ?? 'unknown'}` : `was killed by ${signal}`)
  })
}
