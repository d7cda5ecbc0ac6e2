import FSSQLTypes

/// The functions by which a plan obeys a collator. A statement cannot name them.
package enum CollatedFunctions {
  /// The raw values are the names of the functions.
  package enum Conversion: String, Sendable {
    /// From a string or an array of strings to its collation key.
    case key = "collation_key"
    /// From a value to a `Datum.collated`, and back.
    case pair = "collation_pair"
    case value = "collation_value"
  }

  package static func function(for conversion: Conversion, _ collator: Collator) -> Function {
    let body: Function.Scalar = { call in
      guard conversion != .value else { return call[0].withoutKey }
      let key = try Self.key(of: call[0], collator, call)
      return conversion == .key ? key : .collated(call[0], key: key)
    }
    return Function(conversion.rawValue, [.any], .any, [], .scalar(body), collator: collator)
  }

  /// Returns the collation key of a value, and charges the call for the work. Throws 54000 or 53200.
  package static func key(of value: Datum, _ collator: Collator, _ call: Call) throws -> Datum {
    call.context.charge(work: value.byteCount / 4)
    try SQLLimits.checkMemory(5 * value.byteCount)
    return try collator.key(of: value)
  }

  /// Returns the variant of a function that follows the collator's rules for case. Returns nil if it does not map case.
  package static func mappingCase(_ function: Function, _ collator: Collator) -> Function? {
    guard case .scalar(let original) = function.body else { return nil }
    let locale = collator.identity.locale
    let body: Function.Scalar
    if let mapping = TextMapping(rawValue: function.name) {
      body = { .bytes(try mapping.apply(to: $0[0].bytes, locale: locale)) }
    } else if function.name.hasSuffix("~~*") {
      body = { call in
        var lowered = call
        lowered.values = try call.values.map { .bytes(try TextMapping.lower.apply(to: $0.bytes, locale: locale)) }
        return try original(lowered)
      }
    } else {
      return nil
    }
    return Function(
      function.name, function.parameters, function.result, function.traits, .scalar(body), collator: collator)
  }

  /// Returns the variant of `text_larger` or `text_smaller` that follows the collator's order.
  package static func choosing(_ function: Function, _ collator: Collator) -> Function {
    let comparison: Comparison = function.name == "text_larger" ? .greater : .less
    let body: Function.Scalar = { call in
      let order = try key(of: call[0], collator, call).compare(key(of: call[1], collator, call))
      return comparison.holds(for: order) ? call[0] : call[1]
    }
    return Function(
      function.name, function.parameters, function.result, function.traits, .scalar(body), collator: collator)
  }

  /// Returns the variant of an aggregate that takes `Datum.collated` in place of any of its arguments, which have these types.
  package static func takingPairs(_ aggregate: Function, of types: [SQLType]) -> Function {
    let body = Function.Body.aggregate { PairAccumulator(aggregate.makeAccumulator(), types: types) }
    return Function(
      aggregate.name, aggregate.parameters, aggregate.result, aggregate.traits, body, definition: aggregate.definition)
  }
}

private final class PairAccumulator: Accumulator {
  private let inner: any Accumulator
  private let types: [SQLType]

  init(_ inner: any Accumulator, types: [SQLType]) {
    self.inner = inner
    self.types = types
  }

  func add(_ call: Call) throws { try inner.add(withoutKeys(call)) }
  func result(_ call: Call) throws -> Datum { try inner.result(withoutKeys(call)) }

  private func withoutKeys(_ call: Call) -> Call {
    Call(
      values: call.values.map { $0.withoutKey }, types: types, resultType: call.resultType, context: call.context,
      memory: call.memory)
  }
}

extension Datum {
  fileprivate var withoutKey: Datum { if case .collated(let value, _) = self { value } else { self } }
}
