/**
 * The options of the site's search, which uses MiniSearch. VitePress sends these functions to the browser as source text, so
 * those that run there can use nothing outside their own bodies.
 */
import { ENTRIES } from './contents.js'
import { keywordsOf } from './keywords.js'

/** Splits text into words. A name with underscores stays whole, so that a search for an error code finds only that code. */
const tokenize = (text) => text.replaceAll(/&\w+;/g, ' ').match(/[\p{L}\p{N}_]+/gu) ?? []

/** Reduces a word to its stem, so that "retries" finds "retry", and "running" finds "run". Drops the words of a question, such as "how do I". */
const processTerm = (word) => {
  const term = word.toLowerCase()
  const functionWords = `a about after an and any are aren at be been being but by can could did didn do does doesn don for from get
    gets getting has have how i if in into is isn it its make me my of on only or s should so some t that the their them
    there this to was way we what when where which will with won would you your`
  if (functionWords.split(/\s+/).includes(term)) return null
  if (/^(hourly|daily|nightly|weekly|monthly|periodic(ally)?|repeatable)$/.test(term)) return 'cron'
  return term
    .replace(/(?<=ful)ly$/, '')
    .replace(/(?<=..)ie[sd]$/, 'y')
    .replace(/(?<=..[^su])s$/, '')
    .replace(/(?<=...)(ing|ed|e)$/, '')
    .replace(/(?<=..([glmnprt]))\1$/, '')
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

/**
 * Adds two fields: the page's file name, and the section's keywords, which for a page's first section include its entry in
 * the index. Runs only during the build.
 */
const extractField = (section, field) => {
  if (field === 'file') return /([^/]*)#/.exec(section.id)[1].replace('.html', '')
  if (field !== 'keywords') return section[field]
  const entry = ENTRIES.find(({ url }) => section.id.startsWith(`${url}#`))
  return entry !== undefined && section.titles.length === 0
    ? `${entry.title} ${entry.description} ${keywordsOf(section.id)}`
    : keywordsOf(section.id) || undefined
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
    boost: { file: 1.5, keywords: 3, title: 3, titles: 0.5, text: 1.5 },
    // With the default `b` of 0.7, a heading of two words would outrank one that is a whole question.
    bm25: { k: 1.2, b: 0.4, d: 0.5 },
    boostDocument,
    // Almost every page or question has these stems, so they say little about its subject.
    boostTerm: (term) => {
      const common = `job messag process run sluic worker all although another befor down go just keep many much never no not one
        other out over per sam see stil than too up whil why without`
      return common.split(/\s+/).includes(term) ? 0.4 : 1
    },
    // Only the last word can be incomplete, and only a long one may have a typo.
    prefix: (term, index, terms) => index === terms.length - 1,
    fuzzy: (term) => (term.length > 4 ? 1 : false),
  },
}
