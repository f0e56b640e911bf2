import type { ComponentChildren } from 'preact'
import { useRef, useState } from 'preact/hooks'
import { ApiFailure } from '../api.js'
import { Failure } from './failure.js'

interface ActionParts {
  readonly label: string
  /** The confirmation prompt, which explains what the action does. */
  readonly question: ComponentChildren
  readonly isDangerous?: boolean
  /** Performs the action, and returns the message to show to the user. */
  readonly run: () => Promise<string>
}

/** A button that asks for confirmation before it runs an action. */
export function Action({ label, question, isDangerous = false, run }: ActionParts) {
  const dialog = useRef<HTMLDialogElement>(null)
  const [failure, setFailure] = useState<ApiFailure>()
  const [told, setTold] = useState<string>()
  const [isBusy, setBusy] = useState(false)
  const open = (): void => {
    setFailure(undefined)
    setTold(undefined)
    dialog.current?.showModal()
  }
  const confirm = async (): Promise<void> => {
    setBusy(true)
    try {
      setTold(await run())
    } catch (error) {
      if (!(error instanceof ApiFailure)) throw error
      setFailure(error)
    } finally {
      setBusy(false)
    }
  }
  const close = (): void => dialog.current?.close()
  return (
    <>
      <button type="button" class={isDangerous ? 'dangerous' : ''} onClick={open}>
        {label}
      </button>
      <dialog ref={dialog} aria-label={label}>
        {told === undefined ? question : <p role="status">{told}</p>}
        <Failure failure={failure} />
        <div class="buttons">
          {told === undefined ? (
            <>
              <button type="button" onClick={close}>
                Cancel
              </button>
              <button
                type="button"
                class={isDangerous ? 'dangerous' : 'main'}
                disabled={isBusy}
                onClick={() => void confirm()}
              >
                {label}
              </button>
            </>
          ) : (
            <button type="button" class="main" onClick={close}>
              Close
            </button>
          )}
        </div>
      </dialog>
    </>
  )
}
