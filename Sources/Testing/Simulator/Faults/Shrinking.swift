/// Returns a minimal subset of `count` faults that still makes a run fail. It removes ever smaller chunks as long as
/// `fails` returns true for the rest (delta debugging: Zeller and Hildebrandt, 2002, without the complements). No
/// single fault can be removed from the result.
package func shrunkFaults<E>(_ count: Int, fails: ([Int]) throws(E) -> Bool) throws(E) -> [Int] {
  var needed = Array(0..<count)
  var size = max(1, count / 2)
  while true {
    var wasShorter = false
    var start = 0
    while start < needed.count {
      let rest = Array(needed[..<start] + needed[min(start + size, needed.count)...])
      if try fails(rest) {
        (needed, wasShorter) = (rest, true)
      } else {
        start += size
      }
    }
    if size == 1, !wasShorter { return needed }
    size = max(1, size / 2)
  }
}
