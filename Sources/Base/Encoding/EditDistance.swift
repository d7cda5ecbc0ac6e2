/// Returns the Levenshtein distance in bytes between a known name and the first 64 bytes of what a user has typed. It is the basis of
/// the suggestions for misspelled names.
package func editDistance(from known: String, to typed: String) -> Int {
  let a = Array(known.utf8)
  let b = Array(typed.utf8.prefix(64))
  var row = Array(0...b.count)
  for i in 0..<a.count {
    var diagonal = row[0]
    row[0] = i + 1
    for j in 0..<b.count {
      let cost = a[i] == b[j] ? diagonal : diagonal + 1
      diagonal = row[j + 1]
      row[j + 1] = min(cost, row[j] + 1, diagonal + 1)
    }
  }
  return row[b.count]
}
