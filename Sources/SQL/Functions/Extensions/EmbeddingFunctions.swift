import FSSQLTypes
import FSVectors
import Glibc

/// The functions, operators and aggregates of the extension `vector`. They have the names and results of pgvector 0.8.
package enum EmbeddingFunctions {
  /// Adds an operator by its symbol, or the function that computes it by its name.
  private typealias Definer = (_ symbol: String, _ name: String, SQLType, _ result: SQLType, @escaping Function.Scalar)
    -> Void

  /// Returns the metric that a signature of the function table computes. The name is that of an operator or a function.
  static func metric(of name: String, _ parameters: [SQLType]) -> Metric? {
    guard let type = parameters.first, type.isEmbedding || type == .bit else { return nil }
    return Metric.allCases.first { $0.symbol == name || $0.functionName(for: type) == name }
  }

  /// Only a value of one of the extension's types selects these operators and aggregates, so they need not wait for the extension.
  static func addOperators(to table: inout FunctionTable) {
    for kind in EmbeddingKind.allCases {
      defineOperations(on: kind) { symbol, _, type, result, body in
        table.add(symbol, [type, type], result, body: .scalar(body))
      }
      if kind != .sparse { addAggregates(of: kind, to: &table) }
    }
  }

  /// What `CREATE EXTENSION` adds.
  package static let members: FunctionTable = {
    var table = FunctionTable()
    for kind in EmbeddingKind.allCases {
      defineOperations(on: kind) { _, name, type, result, body in
        table.add(name, [type, type], result, body: .scalar(body))
      }
      addFunctions(of: kind, to: &table)
      addCastFunctions(to: kind, &table)
      guard kind != .sparse else { continue }
      addDenseFunctions(of: kind, to: &table)
      addTransitionFunctions(of: kind, to: &table)
    }
    for metric in Metric.allCases where metric.isForBits {
      table.add("\(metric.symbol) \(metric.functionName(for: .bit))", [.bit, .bit], .float8) {
        .float(try distance(metric, ofDigits: $0[0].bytes, $0[1].bytes))
      }
    }
    return table
  }()

  private static func defineOperations(on kind: EmbeddingKind, _ define: Definer) {
    let type = kind.type
    for (comparison, suffix) in zip(Comparison.allCases, ["_eq", "_ne", "_lt", "_le", "_gt", "_ge"]) {
      define(comparison.rawValue, type.name + suffix, type, .bool) {
        .bool(comparison.holds(for: $0[0].compare($0[1])))
      }
    }
    for metric in Metric.allCases where !metric.isForBits {
      define(metric.symbol, metric.functionName(for: type), type, .float8) { .float(try distance(metric, $0)) }
    }
    guard kind != .sparse else { return }
    define("+", type.name + "_add", type, type) { try combine($0[0], $0[1], with: +) }
    define("-", type.name + "_sub", type, type) { try combine($0[0], $0[1], with: -) }
    define("*", type.name + "_mul", type, type) { try product($0[0], $0[1]) }
    define("||", type.name + "_concat", type, type) {
      .embedding(try Embedding(dense: $0[0].embedding.elements + $0[1].embedding.elements, kind))
    }
  }

  private static func addFunctions(of kind: EmbeddingKind, to table: inout FunctionTable) {
    let type = kind.type
    table.add(type.name + "_cmp", [type, type], .int4) { .integer($0[0].compare($0[1])) }
    table.add(kind == .single ? "vector_norm" : "l2_norm", [type], .float8) { .float(norm($0[0].embedding.elements)) }
    table.add("l2_normalize", [type], type) { .embedding(try normalized($0[0].embedding)) }
    table.add(type.name + "_send", [type], .bytea) { call in
      var bytes: [UInt8] = []
      try BinaryFormat.append(call[0], as: type, to: &bytes)
      return .bytes(bytes)
    }
  }

  private static func addDenseFunctions(of kind: EmbeddingKind, to table: inout FunctionTable) {
    let type = kind.type
    table.add("vector_dims", [type], .int4) { .integer($0[0].embedding.dimensions) }
    table.add("binary_quantize", [type], .bit) { call in
      .bytes(call[0].embedding.elements.map { (element: Float) -> UInt8 in BitString.zero | (element > 0 ? 1 : 0) })
    }
    table.add("subvector", [type, .int4, .int4], type) { call in
      let elements = call[0].embedding.elements
      // As in `substring`, the positions before the first element count.
      let first = call[1].index - 1
      let start = max(first, 0)
      let end = min(first + call[2].index, elements.count)
      return .embedding(try Embedding(dense: start < end ? Array(elements[start..<end]) : [], kind))
    }
    table.add(type.name + "_spherical_distance", [type, type], .float8) { call in
      let product = try distance(.innerProduct, call)
      return .float(product.isNaN ? .nan : acos(min(max(product, -1), 1)) / Double.pi)
    }
  }

  /// The functions behind pgvector's casts take the value, the type modifier, and whether the cast is explicit.
  private static func addCastFunctions(to kind: EmbeddingKind, _ table: inout FunctionTable) {
    func add(_ name: String, from source: SQLType, to target: SQLType) {
      table.add(name, [source, .int4, .bool], target) { call in
        let value = try Cast.convert(call[0], from: source, to: target, call.context)
        if target.isEmbedding, call[1].int != -1 { try value.embedding.require(dimensions: call[1].index) }
        return value
      }
    }
    let type = kind.type
    for other in EmbeddingKind.allCases {
      add(other == kind ? type.name : "\(other.type.name)_to_\(type.name)", from: other.type, to: type)
    }
    for array in Embedding.arrayElements.compactMap({ $0.array }) {
      add("array_to_" + type.name, from: array, to: type)
    }
    if kind != .sparse, let reals = SQLType.float4.array { add(type.name + "_to_float4", from: type, to: reals) }
  }

  // MARK: - Distances

  private static func distance(_ metric: Metric, _ call: Call) throws -> Double {
    try call[0].embedding.withView { a in
      try call[1].embedding.withView { b in
        guard a.dimensions == b.dimensions else {
          throw Embedding.differentDimensions(a.kind, a.dimensions, b.dimensions)
        }
        return DistanceKernel.distance(metric, a, b)
      }
    }
  }

  private static func distance(_ metric: Metric, ofDigits a: [UInt8], _ b: [UInt8]) throws -> Double {
    guard a.count == b.count else { throw SQLError(.dataException, "different bit lengths \(a.count) and \(b.count)") }
    var shared = 0
    var different = 0
    for position in a.indices {
      shared &+= Int(a[position] & b[position] & 1)
      different &+= Int(a[position] ^ b[position])
    }
    return metric.distance(sharedBits: shared, differentBits: different)
  }

  // MARK: - Arithmetic

  /// Applies an operation to the elements of two dense values. Throws 22000 or 22003.
  private static func combine(_ first: Datum, _ second: Datum, with operation: (Float, Float) -> Float) throws -> Datum
  {
    let kind = first.embedding.kind
    let a = first.embedding.elements
    let b = second.embedding.elements
    guard a.count == b.count else { throw Embedding.differentDimensions(kind, a.count, b.count) }
    let results: [Float] = zip(a, b).map { operation($0, $1) }
    let limit: Float = kind == .half ? HalfFloat.overflow : .infinity
    guard results.allSatisfy({ $0.magnitude < limit }) else { throw outOfRange("overflow") }
    return .embedding(try Embedding(dense: results, kind))
  }

  private static func product(_ first: Datum, _ second: Datum) throws -> Datum {
    let result = try combine(first, second, with: *)
    let a = first.embedding.elements
    let b = second.embedding.elements
    for (position, element) in result.embedding.elements.enumerated() where element == 0 {
      guard a[position] == 0 || b[position] == 0 else { throw outOfRange("underflow") }
    }
    return result
  }

  private static func outOfRange(_ way: String) -> SQLError {
    SQLError(.numericValueOutOfRange, "value out of range: \(way)")
  }

  private static func norm(_ elements: [Float]) -> Double {
    var sum = 0.0
    for element in elements { sum += Double(element) * Double(element) }
    return sum.squareRoot()
  }

  /// A zero vector stays zero.
  private static func normalized(_ value: Embedding) throws -> Embedding {
    let elements = value.elements
    let length = norm(elements)
    let scaled: [Float] = elements.map { length > 0 ? Float(Double($0) / length) : 0 }
    guard value.kind == .sparse else { return try Embedding(dense: scaled, value.kind) }
    let entries: [Embedding.Entry] = zip(value.indices, scaled).map { (index: $0, value: $1) }
    return try Embedding(sparse: entries.filter { $0.value != 0 }, dimensions: value.dimensions)
  }

  // MARK: - Aggregates

  /// The state of `avg`. Its functions pass it as an array of the count, followed by the sums.
  private struct Mean: Sendable {
    var count = 0.0
    var sums: [Double] = []

    init() {}

    /// Throws 22023.
    init(_ state: Datum) throws {
      let array = state.array
      guard array.inner.isEmpty, !array.elements.isEmpty, !array.elements.contains(where: \.isNull) else {
        throw SQLError.invalidParameter("the state of an average must be a list of a count and sums, without nulls")
      }
      count = array.elements[0].float
      sums = array.elements.dropFirst().map { $0.float }
    }

    var state: Datum { .list(([count] + sums).map { Datum.float($0) }, of: .float8) }

    mutating func add(_ value: Embedding) throws { try add(value.elements.map { Double($0) }, count: 1) }

    mutating func add(_ terms: [Double], count added: Double) throws {
      count += added
      guard !sums.isEmpty else { return sums = terms }
      guard terms.count == sums.count else {
        throw SQLError(.dataException, "expected \(sums.count) dimensions, not \(terms.count)")
      }
      for position in sums.indices { sums[position] += terms[position] }
      guard !sums.contains(where: \.isInfinite) else { throw outOfRange("overflow") }
    }

    func result(_ kind: EmbeddingKind) throws -> Datum {
      count == 0 ? .null : .embedding(try Embedding(dense: sums.map { Float($0 / count) }, kind))
    }
  }

  private static func addAggregates(of kind: EmbeddingKind, to table: inout FunctionTable) {
    let type = kind.type
    table.addAggregate("avg", [type], type, initial: Mean()) { mean, call in
      if mean.sums.isEmpty { try call.memory?.add(8 * call[0].embedding.dimensions) }
      try mean.add(call[0].embedding)
    } finish: { mean, _ in
      try mean.result(kind)
    }
    // Each partial sum is rounded to the type's elements.
    table.addAggregate("sum", [type], type, initial: Datum.null) { sum, call in
      if sum.isNull { try call.memory?.add(call[0].byteCount) }
      sum = sum.isNull ? call[0] : try combine(sum, call[0], with: +)
    } finish: { sum, _ in
      sum
    }
  }

  private static func addTransitionFunctions(of kind: EmbeddingKind, to table: inout FunctionTable) {
    guard let state = SQLType.float8.array else { preconditionFailure("the type has arrays") }
    let type = kind.type
    table.add(type.name + "_accum", [state, type], state) { call in
      var mean = try Mean(call[0])
      try mean.add(call[1].embedding)
      return mean.state
    }
    table.add(type.name + "_combine", [state, state], state) { call in
      var mean = try Mean(call[0])
      let other = try Mean(call[1])
      guard mean.count != 0 else { return other.state }
      if other.count != 0 { try mean.add(other.sums, count: other.count) }
      return mean.state
    }
    table.add(type.name + "_avg", [state], type) { try Mean($0[0]).result(kind) }
  }
}

extension Metric {
  /// Empty if there is no such operator.
  fileprivate var symbol: String {
    switch self {
    case .euclidean: "<->"
    case .negativeInnerProduct: "<#>"
    case .cosine: "<=>"
    case .taxicab: "<+>"
    case .hamming: "<~>"
    case .jaccard: "<%>"
    case .innerProduct, .squaredEuclidean: ""
    }
  }

  fileprivate func functionName(for type: SQLType) -> String {
    switch self {
    case .euclidean: "l2_distance"
    case .negativeInnerProduct: type.name + "_negative_inner_product"
    case .cosine: "cosine_distance"
    case .taxicab: "l1_distance"
    case .hamming: "hamming_distance"
    case .jaccard: "jaccard_distance"
    case .innerProduct: "inner_product"
    case .squaredEuclidean: type.name + "_l2_squared_distance"
    }
  }
}
