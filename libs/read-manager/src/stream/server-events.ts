const DATA = Buffer.from('data: ')
const LINE_END = Buffer.from('\n')
const EVENT_END = Buffer.from('\n\n')

/** Messages as events. The last one is still open, for its id. */
export function openEvents(messages: readonly Buffer[]): Buffer {
  const last = messages.length - 1
  return Buffer.concat(messages.flatMap((message, i) => [DATA, message, i === last ? LINE_END : EVENT_END]))
}

/** Joins runs of events, of each of which the last one is open. The very last one stays open. */
export function joinOpenEvents(runs: readonly Buffer[]): Buffer {
  return Buffer.concat(runs.flatMap((run, i) => (i === 0 ? [run] : [LINE_END, run])))
}

/** An event with a name of its own. */
export function namedEvent(name: string, data: object): string {
  return `event: ${name}\ndata: ${JSON.stringify(data)}\n\n`
}

/** Tells clients and proxies that the connection is still used. */
export const SILENCE = ': nothing new\n\n'
