import FSSQLFunctions
import FSSQLStorage
import FSSQLTypes
import FSVectors

/// `value op ANY (list)` or `value op ALL (list)`.
struct ListComparison {
  private var site: CallSite
  let isAll: Bool

  init(_ function: Function, isAll: Bool, types: [SQLType]) {
    site = CallSite(function, types: types, result: .bool)
    self.isAll = isAll
  }

  /// Whether this is IN or NOT IN.
  var canHash: Bool { site.function.comparison == (isAll ? .notEqual : .equal) }

  func result(for value: Datum, in set: Set<Datum>) -> Datum {
    guard !set.isEmpty else { return .bool(isAll) }
    guard !value.isNull else { return .null }
    return set.contains(value) ? .bool(!isAll) : set.contains(.null) ? .null : .bool(isAll)
  }

  mutating func result(for value: Datum, in list: [Datum], _ environment: any ExecutionEnvironment) throws -> Datum {
    guard case .scalar(let body) = site.function.body else { preconditionFailure("an operator is a scalar function") }
    var call = site.makeCall(environment)
    defer { site.recycle(&call) }
    var result = Datum.bool(isAll)
    call.values[0] = value
    for element in list {
      call.values[1] = element
      let test = site.isStrict && (value.isNull || element.isNull) ? .null : try body(call)
      if test.isNull { result = .null } else if test.isTrue != isAll { return test }
      try environment.checkInterruptOccasionally()
    }
    return result
  }
}

/// An array that is searched for equal elements many times. Each search structure is built when it is first needed.
private final class SearchedArray {
  private let elements: [Datum]
  private(set) lazy var set = Set(elements)
  /// Nil if the elements have no typed form.
  private(set) lazy var kernel = makeKernel()

  init(_ elements: [Datum]) { self.elements = elements }

  /// Takes constant time. This object keeps its array alive, so no other one can have its address.
  func has(_ other: [Datum]) -> Bool {
    elements.withUnsafeBufferPointer { own in other.withUnsafeBufferPointer { $0.baseAddress == own.baseAddress } }
  }

  private func makeKernel() -> MembershipKernel? {
    guard let first = elements.first(where: { !$0.isNull }), let type = VectorType(of: first) else { return nil }
    let list = ColumnVector()
    list.begin(type)
    guard elements.allSatisfy({ $0.append(to: list) }) else { return nil }
    return withExtendedLifetime(list) { MembershipKernel(list.view) }
  }
}

/// Compares a value with the elements of an array. If the same array is searched for equal elements again and again, it is sorted
/// or hashed once.
final class ArrayComparisonNode: ExpressionNode, ExecutionCache {
  private var comparison: ListComparison
  /// The array of the previous batch.
  private var searched: SearchedArray?

  /// A batch and an array that are both within these limits are compared element by element.
  private static let unhashedRowsMax = 8
  private static let unhashedElementsMax = 32

  init(_ comparison: ListComparison, _ operands: [CompiledExpression], _ context: ExecutionContext) {
    self.comparison = comparison
    super.init(operands, context)
  }

  override func evaluate(_ rows: Rows, appendingTo result: Vector) throws {
    let values = try operands[0].values(rows)
    let arrays = try operands[1].values(rows)
    if operands[1].isUniform, comparison.canHash, case .array(let array) = arrays[0],
      rows.count > Self.unhashedRowsMax || array.elements.count > Self.unhashedElementsMax
    {
      return search(prepare(array.elements), for: values, count: rows.count, appendingTo: result)
    }
    let environment = context.environment
    for row in 0..<rows.count {
      let array = arrays[row]
      result.append(
        array.isNull ? .null : try comparison.result(for: values[row], in: array.array.elements, environment))
    }
  }

  private func prepare(_ elements: [Datum]) -> SearchedArray {
    if let searched, searched.has(elements) { return searched }
    if searched == nil { context.register(self) }
    context.environment.charge(work: 4 * elements.count)
    let array = SearchedArray(elements)
    searched = array
    return array
  }

  private func search(_ array: SearchedArray, for values: Values, count: Int, appendingTo result: Vector) {
    if context.usesKernels(rows: count), let kernel = array.kernel {
      let isNegated = comparison.isAll
      let isApplied = context.kernels.apply(to: [values], count: count, result: result) { operands, column in
        kernel.apply(operands[0], isNegated: isNegated, into: column)
      }
      if isApplied { return }
    }
    let set = array.set
    for row in 0..<count { result.append(comparison.result(for: values[row], in: set)) }
  }

  func clear() { searched = nil }
}
