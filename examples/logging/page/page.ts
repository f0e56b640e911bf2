import { followNodes } from './node-table.js'
import { RecordList, ROWS_MAX, type ShownRecord } from './record-list.js'

const form = document.querySelector<HTMLFormElement>('#filter')!
const state = document.querySelector<HTMLElement>('#state')!
const summary = document.querySelector<HTMLElement>('#summary')!
const records = document.querySelector<HTMLElement>('#records')!
const newest = document.querySelector<HTMLButtonElement>('#newest')!
const nodes = document.querySelector<HTMLElement>('#nodes')!
const list = new RecordList(records, newest)
let stream: EventSource | undefined
const RETRY_MS = 3000

/** Loads the filter from the page's URL, which can be bookmarked and shared. */
function readAddress(): void {
  for (const [name, value] of new URLSearchParams(location.search)) {
    const field = form.elements.namedItem(name)
    if (field instanceof HTMLInputElement || field instanceof HTMLSelectElement) field.value = value
  }
}

/** Clears the list and opens a new stream with the current filter. */
function follow(): void {
  const fields = [...new FormData(form)].filter((field): field is [string, string] => field[1] !== '')
  history.replaceState(null, '', `?${new URLSearchParams(fields).toString()}`)
  // The inputs hold the browser's local time. As milliseconds, a date in 1970 could be mistaken for seconds.
  const query = fields.map(([name, value]) =>
    name === 'from' || name === 'until' ? [name, new Date(value).toJSON()] : [name, value],
  )
  stream?.close()
  list.clear()
  summarize('Searching …')
  const url = `/logs/stream?${new URLSearchParams([...query, ['limit', String(ROWS_MAX)]]).toString()}`
  const opened = new EventSource(url)
  stream = opened
  opened.onopen = () => (state.textContent = 'Live')
  // The node reports the number of stored matches before it sends them.
  let stored = 0
  const showCount = (): void => summarize(countText(Math.max(stored, list.count), fields.length > 0))
  opened.addEventListener('found', ({ data }) => {
    stored = Number(data)
    showCount()
  })
  opened.onmessage = ({ data }) => {
    list.add(JSON.parse(data as string) as ShownRecord)
    showCount()
  }
  opened.onerror = () => {
    // EventSource reconnects automatically, except after an error response.
    if (opened.readyState === EventSource.CLOSED) void explain(opened)
    else state.textContent = 'Not connected to this node. Reconnecting …'
  }
}

function countText(count: number, isFiltered: boolean): string {
  if (count === 0) return isFiltered ? 'No records match this filter.' : 'No records yet.'
  const noun = `${isFiltered ? 'matching ' : ''}${count === 1 ? 'record' : 'records'}`
  if (count < ROWS_MAX) return `${count.toLocaleString()} ${noun}.`
  return `Showing the newest ${ROWS_MAX.toLocaleString()} ${noun}. Set “Until” to see older ones.`
}

function summarize(text: string, className = ''): void {
  if (summary.textContent !== text) summary.textContent = text
  summary.className = className
}

/** EventSource hides error responses, so this repeats the request to read the error. An invalid filter is not retried. */
async function explain(failed: EventSource): Promise<void> {
  const { status, message } = await errorOf(failed.url).catch(() => ({ status: 0, message: '' }))
  if (failed !== stream) return
  summarize(message, 'rejected')
  state.textContent = status === 400 ? 'Invalid filter' : 'The log is unavailable. Retrying …'
  if (status !== 400) setTimeout(() => (failed === stream ? follow() : undefined), RETRY_MS)
}

async function errorOf(url: string): Promise<{ readonly status: number; readonly message: string }> {
  const response = await fetch(url)
  if (response.ok) await response.body?.cancel()
  const { message = '' } = response.ok ? {} : ((await response.json()) as { readonly message?: string })
  return { status: response.status, message }
}

readAddress()
follow()
form.addEventListener('change', follow)
form.addEventListener('reset', () => setTimeout(follow))
form.addEventListener('submit', (event) => event.preventDefault())
void followNodes(nodes)
