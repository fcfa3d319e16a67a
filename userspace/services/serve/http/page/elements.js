// elements.js - the parts that all views are made of. Every text becomes a text node, so none is taken for markup.
import { sentence } from './format.js'

/** @typedef {Record<string, string | number | boolean | undefined>} Attributes */

/** @param {Child[]} children */
const nodes = children => children.flatMap(child => (child instanceof Node ? child : child || child === 0 ? new Text(String(child)) : []))

/** @template {Element} E @param {E} element @param {Attributes} attributes @param {Child[]} children */
function fill(element, attributes, children) {
  for (const [key, value] of Object.entries(attributes))
    if (value !== undefined && value !== false) element.setAttribute(key, value === true ? '' : String(value))
  element.append(...nodes(children))
  return element
}

/** @template {keyof HTMLElementTagNameMap} K @param {K} name @param {Attributes} attributes @param {Child[]} children */
export const make = (name, attributes = {}, ...children) => fill(document.createElement(name), attributes, children)

/** An element of SVG. @param {string} name @param {Attributes} attributes @param {Child[]} children */
export const shape = (name, attributes, ...children) => fill(document.createElementNS('http://www.w3.org/2000/svg', name), attributes, children)

/** @param {Element} parent @param {Node[]} fresh */
function patch(parent, fresh) {
  const old = [...parent.childNodes]
  old.slice(fresh.length).forEach(node => node.remove())
  fresh.forEach((node, i) => {
    const was = old[i]
    if (!was) parent.append(node)
    else if (was instanceof Element && node instanceof Element && was.tagName === node.tagName) {
      for (const name of was.getAttributeNames()) if (name !== 'open' && !node.hasAttribute(name)) was.removeAttribute(name)
      for (const { name, value } of node.attributes) if (was.getAttribute(name) !== value) was.setAttribute(name, value)
      patch(was, [...node.childNodes])
    } else if (!was.isEqualNode(node)) was.replaceWith(node)
  })
}

/**
 * Changes only what differs, so that the focus and selected text stay. The children must not have listeners.
 * @param {Element} parent @param {Child[]} children
 */
export const show = (parent, ...children) => patch(parent, nodes(children))

/** Leaves out empty parameters, and repeats a list's. @param {string} path @param {Query} query */
export function url(path, query = {}) {
  const text = new URLSearchParams(Object.entries(query).flatMap(([key, value]) => [value].flat().filter(Boolean).map(one => [key, String(one)]))).toString()
  return text ? `${path}?${text}` : path
}

/** @param {Child} text @param {string} view @param {Query} [query] */
export const link = (text, view, query) => make('a', { href: url('#/' + view, query) }, text)

/** @param {string} id an ingestion id */
export const why = id => make('a', { href: url('#/why', { id }), class: 'mono whole', title: 'What happened to this event?' }, id)

/** @param {Child[]} children */
export const note = (...children) => make('p', { class: 'note' }, ...children)

/** What the node says about its answer, such as that it may be behind. @param {string | undefined} text */
export const caution = text => text && note(make('span', { class: 'warn' }, sentence(text) + '.'))

export const loading = () => make('p', { class: 'empty', 'aria-busy': 'true' }, 'Loading …')

/** @param {Child} text */
export const bad = text => text && make('span', { class: 'bad' }, text)

/** @param {Child} text */
export const mono = text => text && make('span', { class: 'mono' }, text)

/** @param {unknown} value */
export const code = value => make('pre', {}, typeof value === 'string' ? value : JSON.stringify(value, null, 2))

/** @param {string} text @param {() => void} action */
export function button(text, action) {
  const element = make('button', { type: 'button' }, text)
  element.addEventListener('click', action)
  return element
}

const TONES = Object.entries({
  good: /^(ok|stored|succeeded|delivered|redriven|leader|receiving|connected|live|up to date)$/,
  bad: /^(critical|fail|breaker|not saving|alarm|dead letter|refused|silent|down|cut|disconnected|unheard|stuck)/,
  warn: /^(warning|wait|running|paused|redriving|started|unread|behind)/
})

/** A state, in the colour of its meaning. @param {string} state */
export const badge = state =>
  make('span', { class: 'badge ' + (TONES.find(([, states]) => states.test(state))?.[0] ?? '') }, state)

/** A line may end between its words, but not at a hyphen. main.js handles the button. @param {string} text */
export const command = text => make('div', { class: 'command' },
  make('code', {}, ...text.split(' ').flatMap(word => [' ', make('span', {}, word)]).slice(1)),
  make('button', { type: 'button', 'aria-label': 'Copy: ' + text }, 'Copy'))

/** @param {([string, string] | false)[]} list each with its purpose first */
export const commands = list => make('div', { class: 'commands' }, ...list.map(row => row && make('div', {}, note(row[0]), command(row[1]))))

/** @param {([string, Child] | false)[]} list each with its name first */
export const tiles = list => make('div', { class: 'tiles' },
  ...list.map(tile => tile && make('div', { class: 'tile' }, make('span', {}, tile[0]), make('b', {}, tile[1]))))

/** Leaves out those without a value. @param {[string, Child][]} list */
export const facts = list => make('dl', { class: 'facts' },
  ...list.flatMap(([name, value]) => (value || value === 0 ? [make('dt', {}, name), make('dd', {}, value)] : [])))

/**
 * A column's kind is `number`, or `text` for one that may be long. Without rows, there is only the sentence `none`.
 * @template R @param {R[]} rows @param {string} none @param {[name: string, cell: (row: R) => Child, kind?: string][]} columns
 */
export function table(rows, none, columns) {
  if (rows.length === 0) return none && make('p', { class: 'empty' }, none)
  return make('table', { class: columns.length > 3 ? 'many' : undefined },
    make('thead', {}, make('tr', {}, ...columns.map(([name, , kind]) => make('th', { class: kind, scope: 'col' }, name)))),
    make('tbody', {}, ...rows.map(row =>
      make('tr', {}, ...columns.map(([name, cell, kind]) => make('td', { class: kind, 'data-name': name }, cell(row)))))))
}

/** A bar of parts, which are placed in hundredths. @param {[tone: string, from: number, width: number][]} parts */
export function bar(parts) {
  return shape('svg', { class: 'bar', viewBox: '0 0 100 1', preserveAspectRatio: 'none', 'aria-hidden': 'true' },
    ...parts.map(([tone, x, width]) => shape('rect', { class: tone, x, width, height: 1 })))
}
