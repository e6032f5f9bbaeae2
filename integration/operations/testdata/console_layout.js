// Returns the faults in the layout of the current page, one on each line.
(() => {
  const faults = new Set()
  if (document.documentElement.scrollWidth > innerWidth) faults.add('the page is wider than the window')
  for (const card of document.querySelectorAll('.card')) {
    if (card.scrollWidth > card.clientWidth) faults.add('a card scrolls sideways: ' + card.innerText.slice(0, 60))
  }
  const lines = (node, from, to) => {
    const range = document.createRange()
    range.setStart(node, from)
    range.setEnd(node, to)
    return new Set([...range.getClientRects()].map((box) => Math.round(box.top))).size
  }
  const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT)
  while (texts.nextNode()) {
    const node = texts.currentNode
    if (node.parentElement.closest('.content, .anywhere')) continue // data, and words wider than a phone
    for (const word of node.data.matchAll(/[\p{L}\d]{2,}/gu)) {
      if (lines(node, word.index, word.index + word[0].length) > 1) faults.add('a word is broken: ' + word[0])
    }
    if (node.parentElement.matches('.list td:not(.name, .text)') && lines(node, 0, node.length) > 1) faults.add('a short cell wraps: ' + node.data)
  }
  return [...faults].join('\n')
})()
