/// A set of the columns of one statement. Those of most statements fit in its bits, so it needs no memory and no hashing.
///
/// The order of iteration is not defined.
package struct ColumnSet: SetAlgebra, Sequence, Sendable {
  private typealias Bits = SIMD4<UInt64>

  private var bits = Bits()
  /// The members that have no bit.
  private var others: Set<ColumnID>?

  private static var bitCount: UInt { 256 }

  package init() {}

  package init(_ columns: [ColumnID]) { formUnion(columns) }

  package init(arrayLiteral columns: ColumnID...) { formUnion(columns) }

  package var isEmpty: Bool { bits == Bits() && others?.isEmpty != false }

  package var count: Int { bits.indices.reduce(others?.count ?? 0) { $0 + bits[$1].nonzeroBitCount } }

  package func contains(_ column: ColumnID) -> Bool {
    guard UInt(bitPattern: column) < Self.bitCount else { return others?.contains(column) == true }
    return bits[column >> 6] >> UInt64(column & 63) & 1 == 1
  }

  @discardableResult package mutating func insert(_ column: ColumnID) -> (inserted: Bool, memberAfterInsert: ColumnID) {
    guard UInt(bitPattern: column) < Self.bitCount else {
      if others == nil { others = [] }
      return others?.insert(column) ?? (false, column)
    }
    let isNew = !contains(column)
    bits[column >> 6] |= 1 << UInt64(column & 63)
    return (isNew, column)
  }

  @discardableResult package mutating func update(with column: ColumnID) -> ColumnID? {
    insert(column).inserted ? nil : column
  }

  @discardableResult package mutating func remove(_ column: ColumnID) -> ColumnID? {
    guard UInt(bitPattern: column) < Self.bitCount else { return others?.remove(column) }
    guard contains(column) else { return nil }
    bits[column >> 6] &= ~(1 << UInt64(column & 63))
    return column
  }

  package static func == (a: ColumnSet, b: ColumnSet) -> Bool { a.bits == b.bits && a.others ?? [] == b.others ?? [] }

  // MARK: - Two sets

  package mutating func formUnion(_ other: ColumnSet) {
    bits |= other.bits
    guard let more = other.others else { return }
    if others == nil { others = more } else { others?.formUnion(more) }
  }

  package mutating func formIntersection(_ other: ColumnSet) {
    bits &= other.bits
    others?.formIntersection(other.others ?? [])
  }

  package mutating func subtract(_ other: ColumnSet) {
    bits &= ~other.bits
    if let more = other.others { others?.subtract(more) }
  }

  package mutating func formSymmetricDifference(_ other: ColumnSet) {
    self = union(other).subtracting(intersection(other))
  }

  package func union(_ other: ColumnSet) -> ColumnSet { changed { $0.formUnion(other) } }
  package func intersection(_ other: ColumnSet) -> ColumnSet { changed { $0.formIntersection(other) } }
  package func subtracting(_ other: ColumnSet) -> ColumnSet { changed { $0.subtract(other) } }
  package func symmetricDifference(_ other: ColumnSet) -> ColumnSet { changed { $0.formSymmetricDifference(other) } }

  package func isDisjoint(with other: ColumnSet) -> Bool {
    bits & other.bits == Bits() && others?.isDisjoint(with: other.others ?? []) != false
  }

  package func isSubset(of other: ColumnSet) -> Bool {
    bits & ~other.bits == Bits() && others?.isSubset(of: other.others ?? []) != false
  }

  private func changed(by change: (inout ColumnSet) -> Void) -> ColumnSet {
    var copy = self
    change(&copy)
    return copy
  }

  // MARK: - A set and a list

  package mutating func formUnion(_ columns: [ColumnID]) { for column in columns { insert(column) } }
  package func union(_ columns: [ColumnID]) -> ColumnSet { changed { $0.formUnion(columns) } }
  package func intersection(_ columns: [ColumnID]) -> ColumnSet { intersection(ColumnSet(columns)) }
  package mutating func subtract(_ columns: [ColumnID]) { subtract(ColumnSet(columns)) }
  package func subtracting(_ columns: [ColumnID]) -> ColumnSet { subtracting(ColumnSet(columns)) }
  package func isDisjoint(with columns: [ColumnID]) -> Bool { !columns.contains(where: contains) }
  package func isSuperset(of columns: [ColumnID]) -> Bool { columns.allSatisfy(contains) }
  package func isSubset(of columns: [ColumnID]) -> Bool { isSubset(of: ColumnSet(columns)) }

  // MARK: - Iteration

  package struct Iterator: IteratorProtocol {
    fileprivate var bits: SIMD4<UInt64>
    fileprivate var others: Set<ColumnID>.Iterator?

    package mutating func next() -> ColumnID? {
      for word in bits.indices where bits[word] != 0 {
        defer { bits[word] &= bits[word] - 1 }
        return 64 * word + bits[word].trailingZeroBitCount
      }
      return others?.next()
    }
  }

  package func makeIterator() -> Iterator { Iterator(bits: bits, others: others?.makeIterator()) }
}
