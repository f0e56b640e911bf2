/**
 * A Jest transformer that replaces each source file with its built module, which Node loads outside the sandbox. A worker
 * therefore loads and optimises the services once, and a test shares their modules with `simulation.js`.
 */
import { createHash } from 'node:crypto'
import { pathToFileURL } from 'node:url'

async function reexportBuild(sourceFile) {
  const url = pathToFileURL(sourceFile).href.replace(/^(.*)\/src\/(.*)\.ts$/, '$1/dist/$2.js')
  const names = Object.keys(await import(url))
  return `export const { ${names.join(', ')} } = await importNatively(${JSON.stringify(url)})`
}

export default {
  processAsync: async (_, file) => ({ code: await reexportBuild(file) }),
  getCacheKeyAsync: async (_, file) =>
    createHash('sha1')
      .update(await reexportBuild(file))
      .digest('hex'),
}
