import { expect, test } from '@jest/globals'
import { LIST_CONTENTS } from '../../src/workload/lists/list-contents.js'
import { listFields } from '../../src/workload/lists/list-fields.js'

test('the definitions yield exactly the lists that have contents', () => {
  expect(new Set(listFields().map(({ name }) => name))).toEqual(new Set(Object.keys(LIST_CONTENTS)))
})
