import { render } from 'preact'
import { App } from './app.js'
import { escapeRenderedText } from './control-characters.js'
import { Permissions } from './permissions.js'

escapeRenderedText()
render(
  <Permissions>
    <App />
  </Permissions>,
  document.body,
)
