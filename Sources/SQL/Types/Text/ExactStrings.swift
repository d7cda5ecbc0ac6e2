import FSEncoding

// Swift's `==` treats "é" (U+00E9) and "e" followed by U+0301 as equal, but they are different names in SQL. Compare a name or a text
// that a user has chosen with these operations, and wrap it in `Name` for a set or a dictionary.

/// Whether two strings have the same bytes, or are both nil.
package func === (a: String?, b: String?) -> Bool {
  guard let a, let b else { return a == nil && b == nil }
  return a.utf8.count == b.utf8.count && withText(a) { first in withText(b) { first.equals($0) } }
}

package func !== (a: String?, b: String?) -> Bool { !(a === b) }

package func === (a: [String]?, b: [String]?) -> Bool {
  guard let a, let b else { return a == nil && b == nil }
  return a.elementsEqual(b) { $0 === $1 }
}

extension RandomAccessCollection<String> {
  package func firstIndex(exactly text: String) -> Index? { firstIndex { $0 === text } }

  package func contains(exactly text: String) -> Bool { firstIndex(exactly: text) != nil }
}
