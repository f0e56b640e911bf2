import vm from 'node:vm'

/**
 * Makes a Jest worker compile each CommonJS dependency once, instead of once for each test file. Only the bytecode is
 * shared: every test file still evaluates the module in its own context.
 */
export function shareCompiledDependencies() {
  const { compileFunction } = vm
  const compiled = new Map()
  vm.compileFunction = (source, parameters, options = {}) => {
    const { filename = '', parsingContext, importModuleDynamically } = options
    if (parsingContext === undefined || !filename.includes('/node_modules/') || source.startsWith('#!'))
      return compileFunction(source, parameters, options)
    if (compiled.get(filename)?.source !== source)
      compiled.set(filename, compile(source, parameters, filename))
    const dependency = compiled.get(filename)
    dependency.importModule = importModuleDynamically
    return dependency.script.runInContext(parsingContext)
  }
}

function compile(source, parameters, filename) {
  const dependency = {
    source,
    script: new vm.Script(`(function (${parameters.join(', ')}) {\n${source}\n})`, {
      filename,
      lineOffset: -1,
      importModuleDynamically: (...args) => dependency.importModule(...args),
    }),
  }
  return dependency
}
