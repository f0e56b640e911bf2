import { followNodes } from './node-table.js'
import { RecordList, type ShownRecord } from './record-list.js'

const form = document.querySelector<HTMLFormElement>('#filter')!
const state = document.querySelector<HTMLElement>('#state')!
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
  // The inputs hold the browser's local time.
  const query = fields.map(([name, value]) =>
    name === 'from' || name === 'until' ? [name, String(Date.parse(value))] : [name, value],
  )
  stream?.close()
  list.clear()
  const opened = new EventSource(`/logs/stream?${new URLSearchParams(query).toString()}`)
  stream = opened
  opened.onopen = () => (state.textContent = 'Live')
  opened.onmessage = ({ data }) => list.add(JSON.parse(data as string) as ShownRecord)
  opened.onerror = () => {
    state.textContent = 'Cannot reach this node. Reconnecting …'
    // EventSource reconnects automatically, except after an error response.
    if (opened.readyState === EventSource.CLOSED)
      setTimeout(() => (opened === stream ? follow() : undefined), RETRY_MS)
  }
}

readAddress()
follow()
form.addEventListener('change', follow)
form.addEventListener('reset', () => setTimeout(follow))
form.addEventListener('submit', (event) => event.preventDefault())
void followNodes(nodes)
