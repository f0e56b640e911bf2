/** Makes VitePress read the pages as GitHub does. */
import { slug } from 'github-slugger'

/** A table with a longer row does not fit on a phone. */
const ROW_LENGTH_MAX = 60

export const markdown = {
  anchor: { slugify: (heading) => slug(heading) },
  // Braces and smileys are ordinary text.
  attrs: { disable: true },
  emoji: { shortcuts: {} },
  languageAlias: { cjs: 'js', mjs: 'js', pgsql: 'sql' },
  config(md) {
    md.core.ruler.push('label_cells', ({ tokens }) => labelCells(tokens))
    md.renderer.rules.table_open = (tokens, index, options, env, renderer) =>
      renderer.renderToken(tokens, index, options)
    // Vue would evaluate `{{ }}`.
    const render = md.renderer.render.bind(md.renderer)
    md.renderer.render = (...args) => `<div v-pre>${render(...args)}</div>`
  },
}

const plainTextOf = (inline) => inline.children.map(({ content }) => content).join('')

/** Marks the wide tables and gives each cell its column's heading, so that the style sheet can stack the cells on a phone. */
function labelCells(tokens) {
  let table, headings, row
  for (const [index, token] of tokens.entries()) {
    if (token.type === 'table_open') {
      table = token
      headings = []
      // The keyboard can scroll a table that has the focus.
      table.attrSet('tabindex', '0')
    } else if (token.type === 'tr_open') row = []
    else if (token.type === 'th_open') headings.push(plainTextOf(tokens[index + 1]))
    else if (token.type === 'td_open') {
      token.attrSet('data-label', headings[row.length])
      row.push(plainTextOf(tokens[index + 1]))
      if (row.join('').length > ROW_LENGTH_MAX) table.attrSet('class', 'wide')
    }
  }
}
