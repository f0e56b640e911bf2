export const SEARCH_TITLES = {
  search: 'Any text',
  text: 'Payload',
  header: 'Header',
  dedup_key: 'Dedup key',
  key: 'Message key',
} as const

/** Each stands between "the jobs" and the text of a search. */
export const SEARCH_CONDITIONS: Readonly<Record<JobSearch['by'], string>> = {
  search: 'whose name, dedup key, payload or error contains',
  text: 'whose payload contains',
  header: 'with the header',
  dedup_key: 'with the dedup key',
  key: 'with the message key',
}

/** The condition that narrows a list of jobs. A header is `name=value`, or only a name for any value. */
export interface JobSearch {
  readonly by: keyof typeof SEARCH_TITLES
  readonly text: string
}

export function searchOf(text = '', by = 'key'): JobSearch | undefined {
  return text !== '' && Object.hasOwn(SEARCH_TITLES, by) ? { by: by as JobSearch['by'], text } : undefined
}

export function listFieldsOf(search: JobSearch): Readonly<Record<string, string>> {
  return search.by === 'header' ? { filter: JSON.stringify(filterOf(search)) } : { [search.by]: search.text }
}

/** Returns the fields with which a bulk operation selects the jobs that the search lists. */
export function bulkFieldsOf(search: JobSearch | undefined): object {
  if (search === undefined) return { all: true }
  if (search.by !== 'header') return listFieldsOf(search)
  // Without a value, the filter is an empty prefix.
  return { filter: filterOf(search), ...(!search.text.includes('=') && { all: true }) }
}

function filterOf({ text }: JobSearch): object {
  const [name = '', ...value] = text.split('=')
  return { headers: { [name]: value.length === 0 ? { prefix: '' } : value.join('=') } }
}
