import { render } from 'preact'
import { App } from './app.js'
import { Permissions } from './permissions.js'

render(
  <Permissions>
    <App />
  </Permissions>,
  document.body,
)
