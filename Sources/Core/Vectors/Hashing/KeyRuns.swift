/// Finds where the key changes in a sequence of rows, which arrives a batch at a time. In sorted rows, these are the first rows of
/// the groups.
package final class KeyRuns {
  /// The result of the last `add`: the rows whose keys differ from those before them. The first row of the sequence is one of them.
  package let starts = Selection()
  /// The last key of the previous batch.
  private var last = TrivialList<Int64>()
  private var hasLast = false

  package init() {}

  /// Continues the sequence with at least one key, and sets `starts`.
  package func add(_ list: KeyList) {
    let keys = list.view
    precondition(keys.count > 0, "a batch has rows")
    let found = starts.resize(to: keys.count)
    var foundCount = 0
    var previous = NormalizedKey(words: last.base, count: hasLast ? last.count : -1)
    for row in 0..<keys.count {
      let key = keys[row]
      if !key.equals(previous) {
        found[foundCount] = row
        foundCount &+= 1
      }
      previous = key
    }
    starts.truncate(to: foundCount)
    last.resize(to: previous.count)
    last.base.update(from: previous.words, count: previous.count)
    hasLast = true
  }

  /// Starts a new sequence.
  package func reset() {
    starts.reset()
    last.reset()
    hasLast = false
  }
}
