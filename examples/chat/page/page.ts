import { ChatClient } from '../src/chat-client.js'
import { Conversation } from './conversation.js'
import { People } from './people.js'

function byId(id: string): HTMLElement {
  return document.getElementById(id)!
}

const status = byId('status')
const main = document.querySelector('main')!
const entrance = byId('entrance') as HTMLFormElement
const username = byId('username') as HTMLInputElement
const password = byId('password') as HTMLInputElement
const problem = byId('entrance-problem')
const compose = byId('compose') as HTMLFormElement
const text = byId('text') as HTMLTextAreaElement
const confirm = byId('confirm') as HTMLDialogElement

const others = (await (await fetch('/servers.json')).json()) as readonly string[]
const client = new ChatClient({
  addresses: [...new Set([location.origin, ...others])],
  openSocket: (address) => new WebSocket(address),
  onChange: show,
})
const conversation = new Conversation(client, byId('messages'))
const people = new People({
  client,
  list: byId('names'),
  search: byId('search') as HTMLInputElement,
  nobody: byId('no-users'),
  onChoose: choose,
})

function show(): void {
  const { username: me, server, isWritable } = client
  const isLoggedIn = me !== undefined
  if (!isLoggedIn && conversation.partner !== '') choose('')
  entrance.hidden = isLoggedIn
  for (const id of ['account', 'people', 'conversation']) byId(id).hidden = !isLoggedIn
  byId('me').textContent = me ?? ''
  status.textContent =
    server === undefined
      ? 'Connecting to a server …'
      : isWritable
        ? `Connected to ${new URL(server).host}`
        : 'Most servers are down: you can read messages, but not send them.'
  status.classList.toggle('problem', server === undefined || !isWritable)
  const unreadCount = client.messages.filter(({ sender, isRead }) => sender !== me && !isRead).length
  document.title = unreadCount === 0 ? 'Chat' : `(${unreadCount}) Chat`
  people.show()
  conversation.show()
  if (document.visibilityState === 'visible') client.markRead(conversation.partner)
}

/** Opens the conversation with a user. An empty name closes the conversation. */
function choose(name: string): void {
  byId('partner').textContent = name === '' ? 'Select a user to chat with' : name
  compose.hidden = name === ''
  main.classList.toggle('has-partner', name !== '')
  people.partner = name
  conversation.partner = name
  client.markRead(name)
  if (name !== '') text.focus()
}

entrance.addEventListener('submit', (event) => {
  event.preventDefault()
  void enter((event.submitter as HTMLButtonElement | null)?.value === 'register')
})

async function enter(isNew: boolean): Promise<void> {
  const name = username.value.trim()
  problem.textContent = ''
  try {
    if (isNew) await client.register(name, password.value)
    await client.logIn(name, password.value)
    entrance.reset()
    await people.find()
    byId('search').focus()
  } catch (error) {
    problem.textContent = (error as Error).message
  }
}

compose.addEventListener('submit', (event) => {
  event.preventDefault()
  if (text.value.trim() === '') return
  conversation.send(text.value)
  text.value = ''
  text.focus()
})

text.addEventListener('keydown', (event) => {
  // Input method editors use Enter to confirm a word.
  if (event.key !== 'Enter' || event.shiftKey || event.isComposing) return
  event.preventDefault()
  compose.requestSubmit()
})

byId('back').addEventListener('click', () => {
  choose('')
  byId('search').focus()
})
byId('log-off').addEventListener('click', () => void client.logOff())
byId('delete-account').addEventListener('click', () => confirm.showModal())
confirm.addEventListener('close', () => {
  if (confirm.returnValue === 'delete')
    client.deleteAccount().catch((error: unknown) => (status.textContent = (error as Error).message))
  confirm.returnValue = ''
})
document.addEventListener('visibilitychange', show)
