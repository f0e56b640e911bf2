import type { ChatClient } from '../src/chat-client.js'
import { showItems } from './keyed-list.js'

/** One line of a conversation: a stored, pending or rejected message. */
interface Line {
  readonly key: string
  readonly text: string
  readonly isMine: boolean
  /** The status text under the message, such as its time. */
  readonly about: string
  readonly actions: readonly Action[]
  readonly rejected?: boolean
}

interface Action {
  readonly name: string
  readonly run: () => void
}

interface RejectedMessage {
  readonly key: string
  readonly recipient: string
  readonly text: string
  readonly reason: string
}

const TODAY = new Intl.DateTimeFormat(undefined, { timeStyle: 'short' })
const EARLIER = new Intl.DateTimeFormat(undefined, { dateStyle: 'medium', timeStyle: 'short' })

/** Displays the conversation with one user, and sends new messages to that user. */
export class Conversation {
  readonly #client: ChatClient
  readonly #list: HTMLElement
  #rejected: readonly RejectedMessage[] = []
  #rejectedCount = 0
  #partner = ''

  constructor(client: ChatClient, list: HTMLElement) {
    this.#client = client
    this.#list = list
  }

  get partner(): string {
    return this.#partner
  }

  set partner(name: string) {
    this.#partner = name
    this.#list.replaceChildren()
    this.show()
  }

  /** Shows the message immediately as pending, and updates it when the server responds. */
  send(text: string, recipient = this.#partner): void {
    this.#client.send(recipient, text).catch((error: unknown) => {
      const reason = error instanceof Error ? error.message : String(error)
      this.#rejected = [
        ...this.#rejected,
        { key: `refused-${this.#rejectedCount++}`, recipient, text, reason },
      ]
      this.show()
    })
    this.show()
    this.#list.scrollTop = this.#list.scrollHeight
  }

  show(): void {
    const list = this.#list
    const isAtEnd = list.scrollTop + list.clientHeight > list.scrollHeight - 40
    showItems(list, this.#lines(), { keyOf: ({ key }) => key, create: createLine, update: updateLine })
    if (isAtEnd) list.scrollTop = list.scrollHeight
  }

  #lines(): readonly Line[] {
    const client = this.#client
    const partner = this.#partner
    const stored = client.messages
      .filter(({ sender, recipient }) => (sender === client.username ? recipient : sender) === partner)
      .map(({ number, id, sender, message, time, isRead }) => {
        const isMine = sender === client.username
        const remove = (): void => void client.deleteMessage(number).catch(() => undefined)
        return {
          key: id,
          text: message,
          isMine,
          about: isMine && isRead ? `${timeOf(time)} · read` : timeOf(time),
          actions: [{ name: 'Delete', run: remove }],
        }
      })
    const outgoing = client.outgoing
      .filter(({ recipient }) => recipient === partner)
      .map(({ id, message }) => ({ key: id, text: message, isMine: true, about: 'sending …', actions: [] }))
    const rejected = this.#rejected
      .filter(({ recipient }) => recipient === partner)
      .map(({ key, text, reason }) => {
        const drop = (): void => {
          this.#rejected = this.#rejected.filter((one) => one.key !== key)
          this.show()
        }
        const again = (): void => {
          drop()
          this.send(text)
        }
        const actions = [
          { name: 'Retry', run: again },
          { name: 'Discard', run: drop },
        ]
        return { key, text, isMine: true, about: `Not sent: ${reason}`, actions, rejected: true }
      })
    return [...stored, ...outgoing, ...rejected]
  }
}

function createLine({ text }: Line): HTMLElement {
  const line = document.createElement('li')
  const words = document.createElement('p')
  words.className = 'text'
  words.dir = 'auto'
  // Use textContent, so that a message can never inject HTML.
  words.textContent = text
  const about = document.createElement('p')
  about.className = 'about'
  line.append(words, about)
  return line
}

function updateLine(line: HTMLElement, { isMine, about, actions, rejected = false }: Line): void {
  line.classList.toggle('mine', isMine)
  line.classList.toggle('refused', rejected)
  const place = line.querySelector('.about')!
  if (place.firstChild?.textContent === about && place.childElementCount === actions.length + 1) return
  const note = document.createElement('span')
  note.textContent = about
  const buttons = actions.map(({ name, run }) => {
    const button = document.createElement('button')
    button.type = 'button'
    button.textContent = name
    button.addEventListener('click', run)
    return button
  })
  place.replaceChildren(note, ...buttons)
}

function timeOf(time: number): string {
  const date = new Date(time)
  return (date.toDateString() === new Date().toDateString() ? TODAY : EARLIER).format(date)
}
