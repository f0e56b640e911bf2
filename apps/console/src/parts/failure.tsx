import { type ApiFailure, signIn } from '../api.js'

export function Failure({ failure }: { readonly failure: ApiFailure | undefined }) {
  if (failure === undefined) return null
  return (
    <div class="failure" role="alert">
      <p>
        {failure.message} <code>{failure.code}</code>
      </p>
      {failure.code === 'UNAUTHENTICATED' ? <SignIn /> : null}
    </div>
  )
}

function SignIn() {
  return (
    <form
      class="fields"
      onSubmit={(event) => {
        event.preventDefault()
        signIn((new FormData(event.currentTarget).get('key') as string).trim())
        location.reload()
      }}
    >
      <label>
        Access key
        <input name="key" type="password" autocomplete="current-password" required />
      </label>
      <button class="main">Sign in</button>
    </form>
  )
}
