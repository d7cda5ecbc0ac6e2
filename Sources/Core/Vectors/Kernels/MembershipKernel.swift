/// IN and NOT IN with one list of values.
///
/// The list is sorted and searched by bisection, so no choice of values makes it slow. Strings are sorted by their length first,
/// which decides most steps without reading a byte.
package struct MembershipKernel {
  /// The type, the scale and the strings of the list.
  private let list = ColumnVector()
  /// The values that are not null, in order: exact numbers as words, floats as keys, and strings as words without their padding.
  private var keys: [Int64] = []
  private let hasNull: Bool

  /// Copies the list. Returns nil if it is empty, because the result is then not null even for null.
  package init?(_ values: ColumnView) {
    guard values.count > 0, list.append(Rows(count: values.count), of: values) else { return nil }
    let view = list.view
    keys.reserveCapacity(view.count)
    for row in 0..<view.count where !view.isNull(at: row) { keys.append(Self.key(of: view.word(at: row), in: view)) }
    hasNull = keys.count < view.count
    if view.type.hasBytes {
      keys.sort { Self.order($0, in: view.arena, $1, in: view.arena) < 0 }
    } else {
      keys.sort()
    }
  }

  /// A value that is not found gives null if the list has a null. Returns false if the types cannot be compared.
  package func apply(_ values: ColumnView, isNegated: Bool, into result: ColumnVector) -> Bool {
    guard values.isComparable(with: list.view) else { return false }
    keys.withUnsafeBufferPointer { search(for: values, among: $0, found: isNegated ? 0 : 1, into: result) }
    guard hasNull else { return true }
    let missing: Int64 = isNegated ? 1 : 0
    for row in 0..<result.count where result.words[row] == missing { result.setNull(at: row) }
    return true
  }

  private func search(
    for values: ColumnView, among keys: UnsafeBufferPointer<Int64>, found: Int64, into result: ColumnVector
  ) {
    let missing = 1 - found
    let arena = list.view.arena
    guard !values.type.hasBytes else {
      _ = values.map(to: .boolean, into: result) { (word: Int64) -> Int64? in
        let key = Self.key(of: word, in: values)
        return Self.contains(keys) { Self.order($0, in: arena, key, in: values.arena) } ? found : missing
      }
      return
    }
    let extraDigits = values.scale - list.scale
    let factor = ScaledDecimal.powerOfTen(abs(extraDigits))
    _ = values.map(to: .boolean, into: result) { (word: Int64) -> Int64? in
      var key = Self.key(of: word, in: values)
      // A number that cannot be written at the list's scale is not in the list.
      if extraDigits > 0 {
        guard key % factor == 0 else { return missing }
        key /= factor
      } else if extraDigits < 0 {
        let (product, overflow) = key.multipliedReportingOverflow(by: factor)
        guard !overflow else { return missing }
        key = product
      }
      return Self.contains(keys) { $0 < key ? -1 : $0 == key ? 0 : 1 } ? found : missing
    }
  }

  @inline(__always) private static func key(of word: Int64, in view: ColumnView) -> Int64 {
    switch view.type {
    case .float: FloatOrder.key(word)
    case .padded: ByteSpan.word(offset: ByteSpan.offset(word), length: view.significantLength(of: word))
    case .boolean, .integer, .decimal, .bytes: word
    }
  }

  @inline(__always) private static func order(
    _ a: Int64, in aArena: UnsafeRawPointer, _ b: Int64, in bArena: UnsafeRawPointer
  ) -> Int {
    let length = ByteSpan.length(a)
    guard length == ByteSpan.length(b) else { return length &- ByteSpan.length(b) }
    return ByteSpan.compare(aArena + ByteSpan.offset(a), length, bArena + ByteSpan.offset(b), length)
  }

  /// `order` compares a key with the value that is searched for.
  @inline(__always) private static func contains(_ keys: UnsafeBufferPointer<Int64>, order: (Int64) -> Int) -> Bool {
    var low = 0
    var high = keys.count
    while low < high {
      let middle = (low &+ high) &>> 1
      let order = order(keys[middle])
      if order == 0 { return true }
      if order < 0 { low = middle &+ 1 } else { high = middle }
    }
    return false
  }
}
