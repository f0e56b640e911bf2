interface Question {
  readonly title: string
  /** The user's text that the question is about. */
  readonly quote?: string
  readonly consequence: string
  /** The label of the confirming button. */
  readonly action: string
}

const dialog = document.querySelector('dialog')!

/** Shows a modal dialog, and resolves to true if the user confirms. */
export async function confirm(question: Question): Promise<boolean> {
  fill(question)
  dialog.returnValue = ''
  dialog.showModal()
  await new Promise((resolve) => dialog.addEventListener('close', resolve, { once: true }))
  if (!dialog.open) fill({})
  return dialog.returnValue === 'yes'
}

export function cancelConfirmation(): void {
  dialog.close('')
}

function fill(question: Partial<Question>): void {
  for (const part of ['title', 'quote', 'consequence', 'action'] as const)
    dialog.querySelector(`#confirm-${part}`)!.textContent = question[part] ?? ''
}
