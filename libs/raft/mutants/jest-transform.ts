import { MUTANTS } from './catalogue.js'
import { DIST, mutate } from './mutant.js'

const mutant = MUTANTS.find(({ id }) => id === process.env['RAFT_MUTANT'])

/** A Jest transformer for built files. It applies the mutant to its file, and leaves the others unchanged. */
const transformer = {
  process: (source: string, path: string): { readonly code: string } => ({
    code: mutant !== undefined && path === DIST + mutant.file ? mutate(source, mutant) : source,
  }),
  getCacheKey: (source: string, path: string): string => `${mutant?.id ?? ''}:${path}:${source.length}`,
}

export default transformer
