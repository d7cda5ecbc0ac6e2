import FSEncoding
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// `min` and `max` of the types that a vector can hold typed, and `bool_and` and `bool_or`, which are those of booleans.
///
/// The extremes of numbers are words, until a `numeric` arrives that does not fit in one. From then on they are `Datum`s, as those
/// of strings always are.
final class ExtremeStates: AggregateStates {
  private let type: VectorType
  private let isMaximum: Bool
  private let context: ExecutionContext
  private var groupCount = 0
  private var holdsWords: Bool
  private let words: GroupExtremes
  private var values: [Datum] = []

  init(of type: VectorType, isMaximum: Bool, _ context: ExecutionContext) {
    self.type = type
    self.isMaximum = isMaximum
    self.context = context
    holdsWords = !type.hasBytes
    words = GroupExtremes(isMaximum: isMaximum)
  }

  var bytesPerGroup: Int { type.hasBytes ? 160 : 16 + type.datumBytes }
  var dependsOnOrder: Bool { false }

  func extend(toGroups count: Int) {
    if holdsWords { words.extend(toGroups: count) } else { values += repeatElement(.null, count: count - groupCount) }
    groupCount = count
  }

  func add(_ arguments: [Vector], groups: Selection, _ memory: MemoryReservation) {
    let vector = arguments[0]
    if holdsWords, let column = vector.typed { return words.add(column, groups: groups) }
    context.environment.charge(work: 2 * groups.count)
    if let column = vector.typed, column.type.hasBytes { return add(strings: column, groups: groups) }
    for row in 0..<groups.count { add(vector[row], to: groups[row]) }
  }

  /// Copies a string only if it is a new extreme.
  private func add(strings column: ColumnView, groups: Selection) {
    for row in 0..<groups.count where !column.isNull(at: row) {
      let group = groups[row]
      if !values[group].isNull {
        let extreme = column.type == .padded ? values[group].bytes.withoutPadding : values[group].bytes
        let order = extreme.withUnsafeBytes { column.unpaddedBytes(at: row).order($0) }
        guard order != 0, (order > 0) == isMaximum else { continue }
      }
      values[group] = Datum(column, at: row)
    }
  }

  private func add(_ value: Datum, to group: Int) {
    guard !value.isNull else { return }
    if holdsWords {
      if let word = Self.word(of: value) { return words.add(word, of: type, to: group) }
      values = (0..<groupCount).map(self.value(ofGroup:))
      words.reset()
      holdsWords = false
    }
    if !values[group].isNull {
      let order = value.compare(values[group])
      // Of equal values, PostgreSQL returns the later one, except for `character(n)`.
      guard order == 0 ? type != .padded : (order > 0) == isMaximum else { return }
    }
    values[group] = value
  }

  private static func word(of value: Datum) -> GroupExtremes.Value? {
    switch value {
    case .bool(let isTrue): return GroupExtremes.Value(word: isTrue ? 1 : 0, scale: 0)
    case .int(let integer): return GroupExtremes.Value(word: integer, scale: 0)
    case .float(let double): return GroupExtremes.Value(word: double.word, scale: 0)
    case .numeric(let number):
      guard let (coefficient, scale) = number.small, scale <= ScaledDecimal.scaleMax else { return nil }
      return GroupExtremes.Value(word: coefficient, scale: Int(scale))
    default: return nil
    }
  }

  private func value(ofGroup group: Int) -> Datum {
    guard holdsWords else { return values[group] }
    guard let extreme = words[group] else { return .null }
    switch type {
    case .boolean: return .bool(extreme.word != 0)
    case .integer: return .int(extreme.word)
    case .float: return .float(Double(word: extreme.word))
    case .decimal: return .numeric(Numeric(extreme.word, scale: extreme.scale))
    case .bytes, .padded: preconditionFailure("strings are not held as words")
    }
  }

  func finish(groups count: Int, into result: Vector, _ memory: MemoryReservation) {
    context.environment.charge(work: 2 * count)
    if holdsWords, context.usesKernels(rows: count) { result.beginTyped(type) }
    for group in 0..<count { result.append(value(ofGroup: group)) }
  }

  func reset() {
    groupCount = 0
    holdsWords = !type.hasBytes
    words.reset()
    values.recycle()
  }
}
