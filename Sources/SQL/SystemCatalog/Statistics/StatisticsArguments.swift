import FSSQLFunctions
import FSSQLSession
import FSSQLTypes

/// The arguments of a function that restores or clears statistics, by name.
///
/// A dump must load even if some of its statistics do not fit. So a bad value causes only a warning, and is left out.
final class StatisticsArguments {
  typealias Types = [(name: String, type: SQLType)]

  /// Without the nulls. Never iterated.
  private var values: [String: Datum] = [:]
  private let call: Call
  /// False after a warning.
  private(set) var areAllUsed = true

  /// Takes the arguments by their positions.
  init(_ call: Call, named names: [String]) {
    self.call = call
    for (name, value) in zip(names, call.values) where !value.isNull { values[name] = value }
  }

  /// Takes pairs of a name and a value. Throws 22023 if they are malformed.
  init(_ call: Call, pairsOf types: Types) throws {
    self.call = call
    guard call.values.count.isMultiple(of: 2) else {
      throw SQLError.invalidParameter("variadic arguments must be name/value pairs")
    }
    let given: [SQLType] = call.types.map { $0 == .unknown ? .text : $0 }
    for position in stride(from: 0, to: given.count, by: 2) {
      guard given[position] == .text, !call[position].isNull else {
        throw SQLError.invalidParameter("name at variadic position \(position + 1) must be a text, and not null")
      }
      let name = call[position].string.asciiLowercased
      guard name != "version", !call[position + 1].isNull else { continue }
      guard let type = types.first(where: { $0.name == name })?.type else {
        warn("unrecognized argument name: \"\(name)\"")
        continue
      }
      if given[position + 1] == type {
        values[name] = call[position + 1]
      } else {
        warn("argument \"\(name)\" has type \(given[position + 1].displayName), expected type \(type.displayName)")
      }
    }
  }

  subscript(name: String) -> Datum? {
    get { values[name] }
    set { values[name] = newValue }
  }

  func warn(_ message: String) {
    areAllUsed = false
    call.session.notices.add(message, .invalidParameterValue, severity: .warning)
  }

  /// Throws 22023 if the argument is missing.
  func required(_ name: String) throws -> Datum {
    guard let value = values[name] else { throw SQLError.invalidParameter("argument \"\(name)\" must not be null") }
    return value
  }

  /// Returns false, with a warning if only some of them are given, unless all these arguments are.
  func hasAll(_ names: [String]) -> Bool {
    let count = names.count { values[$0] != nil }
    if count > 0, count < names.count {
      warn("the arguments \(names.joined(separator: ", ")) must be specified together")
    }
    return count == names.count
  }

  /// Returns a floating-point argument if it is finite.
  func number(_ name: String) -> Double? {
    guard let number = values[name]?.float else { return nil }
    if !number.isFinite { warn("argument \"\(name)\" must be a finite value") }
    return number.isFinite ? number : nil
  }

  /// Returns the elements of an array of frequencies, each from 0 to 1.
  func shares(_ name: String) -> [Double]? {
    guard let array = values[name]?.array else { return nil }
    guard array.inner.isEmpty, array.elements.allSatisfy({ !$0.isNull && $0.float.isFinite }) else {
      warn("argument \"\(name)\" must be a list of finite numbers")
      return nil
    }
    return array.elements.map { max(0, min(1, $0.float)) }
  }

  /// Returns the values in the text of an array, none of which may be null. Their type can itself be an array type.
  func list(_ name: String, of type: SQLType) throws -> [Datum]? {
    guard let text = values[name], let array = try parse([text], as: [.textArray], for: name)?.first?.array else {
      return nil
    }
    guard array.inner.isEmpty, !array.elements.contains(where: { $0.isNull }) else {
      warn("argument \"\(name)\" must be a list without null values")
      return nil
    }
    return try parse(array.elements, as: [type], for: name)
  }

  /// Reads texts, which may be null, as values of the types in turn. Returns nil, with a warning, if one is invalid.
  func parse(_ texts: [Datum], as types: [SQLType], for name: String) throws -> [Datum]? {
    // The constraints of a domain are the code of its owner, which must not run with the rights of a role that loads statistics.
    guard !types.contains(where: { $0.base.hasDomains }) else {
      warn("\"\(name)\" is ignored, because its values contain a domain")
      return nil
    }
    let memory = MemoryReservation(call.context.memory)
    var parsed: [Datum] = []
    for (position, text) in texts.enumerated() {
      try call.context.checkInterruptOccasionally()
      switch try call.session.statement.input(
        text.isNull ? nil : text.bytes, as: types[position % types.count].base, modifier: -1)
      {
      case .success(let value):
        try memory.add(value.byteCount)
        parsed.append(value)
      case .failure(let error):
        warn("could not parse \"\(name)\": \(error.message)")
        return nil
      }
    }
    return parsed
  }
}
