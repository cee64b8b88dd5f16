// Searches the texts of all items. The search unpacks one block of texts at a time.

const MAX_MATCHES = 50000;

/** Returns the items that contain `query` in any case, in the order of time, or null if `isObsolete` is true. */
async function findMatches(query, isObsolete) {
  const wanted = query.toLowerCase(), contains = (text) => text.toLowerCase().includes(wanted), matches = [];
  const add = (type, index) => matches.length < MAX_MATCHES && matches.push({ type, index, time: findPeriod({ type, index })[0] });
  const isShown = (lane) => !view.hiddenLanes.has(lane);
  faults.forEach((fault, index) => fault.end >= firstTime && contains(fault.text) && add("fault", index));
  const isMatch = {
    operation: (i, text) => isShown(operations.lane[i]) && (contains(describeOperation(i)) || contains(text)),
    step: (i, text) => isShown(steps.lane[i]) && contains(text),
    message: (i, text) =>
      isShown(messages.from[i]) && isShown(messages.to[i]) && !view.hiddenKinds.has(messages.kind[i]) &&
      (contains(text) || contains(names[messages.kind[i]])),
  };
  for (const type of Object.keys(isMatch)) {
    for (let first = 0; first < countItems(type) && matches.length < MAX_MATCHES; first += summary.textsPerBlock) {
      const texts = await unpack(`${type}-${first / summary.textsPerBlock}`);
      if (isObsolete()) return null;
      texts.forEach((text, i) => isMatch[type](first + i, text) && add(type, first + i));
    }
  }
  return matches.sort((a, b) => a.time - b.time);
}
