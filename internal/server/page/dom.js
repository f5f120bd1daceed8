// Finds, makes and updates elements.

/**
 * find returns the element of index.html that has this id and type.
 * @template {Element} T
 * @param {string} id
 * @param {new () => T} type
 * @returns {T}
 */
export function find(id, type) {
  const found = document.getElementById(id)
  if (found instanceof type) return found
  throw new TypeError(`the page has no ${type.name} with the id ${id}`)
}

/** @param {string} id */
export const $ = id => find(id, HTMLElement)

/**
 * element makes an element with texts and elements inside. data becomes its dataset; {@link update} uses data.key.
 * @template {keyof HTMLElementTagNameMap} Name
 * @param {Name} name
 * @param {Partial<HTMLElementTagNameMap[Name]> & { data?: Record<string, string> }} properties
 * @param {...(Node | string)} inside
 * @returns {HTMLElementTagNameMap[Name]}
 */
export function element(name, { data, ...properties } = {}, ...inside) {
  const made = document.createElement(name)
  Object.assign(made, properties)
  Object.assign(made.dataset, data)
  made.append(...inside)
  return made
}

/**
 * nameCell makes the first cell of a row, whose button opens the details. The arrow keys reach the button, and Tab does not.
 * @param {'scope' | 'member' | 'job'} kind
 * @param {string} name
 */
export const nameCell = (kind, name) => element('td', {}, element('button', { type: 'button', tabIndex: -1, data: { [kind]: name } }, name))

/**
 * update makes the content of parent equal to content, and changes as little as it can, so that focus, selected text, tooltips
 * and clicks survive a refresh. An element is reused for the next one that has its tag and its data-key, if any.
 * @param {Element} parent
 * @param {string | (Node | string)[]} content
 */
export function update(parent, content) {
  const focused = document.activeElement, hadFocus = parent.contains(focused)
  updateChildren(parent, [content].flat().filter(Boolean).map(part => typeof part === 'string' ? new Text(part) : part))
  const box = parent.closest('.scroll')
  if (hadFocus && !focused?.isConnected && box instanceof HTMLElement) box.focus({ preventScroll: true })
}

/** @param {Node} node */
const keyOf = node => node instanceof Element ? `${node.nodeName} ${node.getAttribute('data-key') ?? ''}` : ''

/**
 * @param {Element} parent
 * @param {Node[]} models
 */
function updateChildren(parent, models) {
  const unused = Map.groupBy(parent.childNodes, keyOf)
  const wanted = models.map(model => {
    const old = unused.get(keyOf(model))?.shift()
    if (old?.isEqualNode(model)) return old
    if (old instanceof Element && model instanceof Element) return updateElement(old, model)
    old?.remove()
    return model
  })
  for (const old of [...unused.values()].flat()) old.remove()
  let next = parent.firstChild
  for (const node of wanted) {
    // A node that is moved loses its focus and its selection, so the others move around it.
    const stays = node === next || next && node.parentNode === parent && inUse(node) && follows(node, next)
    if (stays) next = node.nextSibling
    else parent.insertBefore(node, next)
  }
}

/**
 * @param {Element} old
 * @param {Element} model
 */
function updateElement(old, model) {
  for (const name of old.getAttributeNames()) if (!model.hasAttribute(name)) old.removeAttribute(name)
  for (const { name, value } of model.attributes) {
    if (old.getAttribute(name) === value) continue
    if (name === 'style' && old instanceof HTMLElement) old.style.cssText = value // the page's policy forbids the attribute
    else old.setAttribute(name, value)
  }
  updateChildren(old, [...model.childNodes])
  return old
}

/** @type {(node: Node, other: Node) => boolean} */
const follows = (node, other) => Boolean(other.compareDocumentPosition(node) & Node.DOCUMENT_POSITION_FOLLOWING)

/** @param {Node} node */
function inUse(node) {
  const selection = getSelection()
  return node.contains(document.activeElement) || Boolean(selection?.rangeCount && selection.getRangeAt(0).intersectsNode(node))
}
