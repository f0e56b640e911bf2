/**
 * The options of the site's search, which uses MiniSearch. VitePress sends these functions to the browser as source text, so
 * those that run there can use nothing outside their own bodies.
 */
import { ENTRIES } from './contents.js'

/** Splits text into words. A name with underscores stays whole, so that a search for an error code finds only that code. */
const tokenize = (text) => text.replaceAll(/&\w+;/g, ' ').match(/[\p{L}\p{N}_]+/gu) ?? []

/** Reduces a word to its stem, so that "retries" finds "retry". Drops the words of a question, such as "how do I". */
const processTerm = (word) => {
  const term = word.toLowerCase()
  if (/^(an?|and|are|can|do|does|for|how|i|in|is|it|my|of|on|or|the|to|what|with)$/.test(term)) return null
  if (/^(hourly|daily|nightly|weekly|monthly|periodic(ally)?|repeatable)$/.test(term)) return 'cron'
  return term
    .replace(/(?<=ful)ly$/, '')
    .replace(/(?<=..)ie[sd]$/, 'y')
    .replace(/(?<=..[^su])s$/, '')
    .replace(/(?<=...)(ing|ed|e)$/, '')
}

/** Ranks the pages that teach above those that list or explain. */
const boostDocument = (id, term, { title }) => {
  // These guides mention many features that have guides of their own.
  if (/^\/docs\/guides\/(examples|migrating)\./.test(id)) return 0.5
  if (id.startsWith('/docs/guides/')) return 1
  if (/^\/docs\/(start|concepts|operating)\//.test(id)) return 0.8
  if (id.startsWith('/docs/edge-cases/')) return 0.3
  // A search for the name of a type, such as `WorkOptions`, asks for its definition.
  const isNamedType =
    /^([A-Z][a-z]+){2,}$/.test(title) && term.length > 8 && title.toLowerCase().startsWith(term)
  if (id.startsWith('/docs/reference/')) return isNamedType ? 1 : 0.2
  return 0.1
}

/** Adds two fields: the page's file name, and for its first section, its entry in the index. Runs only during the build. */
const extractField = (section, field) => {
  if (field === 'file') return /([^/]*)#/.exec(section.id)[1].replace('.html', '')
  if (field !== 'keywords') return section[field]
  const entry = ENTRIES.find(({ url }) => section.id.startsWith(`${url}#`))
  return entry !== undefined && section.titles.length === 0
    ? `${entry.title} ${entry.description}`
    : undefined
}

export const miniSearch = {
  options: {
    fields: ['file', 'keywords', 'title', 'titles', 'text'],
    storeFields: ['title', 'titles'],
    extractField,
    tokenize,
    processTerm,
  },
  searchOptions: {
    boost: { file: 2.5, keywords: 4, title: 3, titles: 1.5, text: 1 },
    boostDocument,
    // Almost every page has these words.
    boostTerm: (term) => (['job', 'messag', 'sluic', 'worker'].includes(term) ? 0.4 : 1),
    // Only the last word can be incomplete, and only a long one may have a typo.
    prefix: (term, index, terms) => index === terms.length - 1,
    fuzzy: (term) => (term.length > 4 ? 1 : false),
  },
}
