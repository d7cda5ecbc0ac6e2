import FSSQLTypes

/// One item of the sequence that a `jsonpath` yields.
struct JSONPathItem {
  /// For a date or a time, its text.
  let json: JSONB
  /// A hash of the item's place in its document, which `.keyvalue()` shows as the `id` of an object. The root has 0.
  var place: UInt64 = 0
  /// Set for the result of `.datetime()`.
  var dateTime: JSONPathDateTime?

  init(_ json: JSONB) { self.json = json }

  var number: Numeric? { if case .number(let number) = json { number } else { nil } }
  var string: [UInt8]? { if case .string(let text) = json, dateTime == nil { text } else { nil } }
  var isArray: Bool { if case .array = json { true } else { false } }

  /// Returns an item that this one contains or produces. Each must have another position.
  func child(_ json: JSONB, at position: Int) -> JSONPathItem {
    var child = JSONPathItem(json)
    let mixed: UInt64 = place ^ (place >> 32)
    child.place = (mixed &+ UInt64(position + 1)) &* 0x9E37_79B9_7F4A_7C15
    return child
  }

  /// Visits the elements of an array, or the values of an object.
  func forEachChild(_ visit: (JSONPathItem) throws -> Void) throws {
    switch json {
    case .array(let elements): for position in elements.indices { try visit(child(elements[position], at: position)) }
    case .object(let members):
      for position in members.indices { try visit(child(members[position].value, at: position)) }
    default: break
    }
  }

  /// Visits the objects of `.keyvalue()`.
  func forEachPair(_ visit: (JSONPathItem) throws -> Void) throws {
    guard case .object(let members) = json else {
      throw JSONPathFailure(.objectNotFound, "jsonpath item method .keyvalue() needs an object")
    }
    // Clients that read numbers as doubles keep 53 bits.
    let id: JSONB.Member = (Array("id".utf8), .number(Numeric(place >> 11)))
    let key = Array("key".utf8)
    let value = Array("value".utf8)
    for position in members.indices {
      let pair: [JSONB.Member] = [id, (key, .string(members[position].key)), (value, members[position].value)]
      try visit(child(.object(pair), at: members.count + position))
    }
  }

  /// Applies `.abs()`, `.floor()`, `.ceiling()` or `.double()`.
  func number(by method: JSONPath.Method) throws -> Numeric {
    if method == .double {
      guard let text = number?.text ?? string, let double = try? FloatText.parse(text, as: .float8), double.isFinite
      else {
        throw JSONPathFailure(.nonNumericItem, "jsonpath item method .double() needs a finite double precision number")
      }
      return try number ?? Numeric(text: FloatText.format(double, as: .float8, extraDigits: 0))
    }
    guard let number else {
      throw JSONPathFailure(.nonNumericItem, "jsonpath item method .\(method.rawValue)() needs a number")
    }
    return try (method == .abs ? number.absolute : method == .floor ? number.floor : number.ceiling).checked()
  }
}

/// An error that the document has caused. It makes a predicate unknown, and the argument `silent` suppresses it.
struct JSONPathFailure: Error {
  /// The raw value is the SQLSTATE.
  enum Kind: String {
    case invalidDateTime = "22031"
    case invalidSubscript = "22033"
    case nonNumericItem = "22036"
    case singletonRequired = "22038"
    case arrayNotFound = "22039"
    case memberNotFound = "2203A"
    case numberNotFound = "2203B"
    case objectNotFound = "2203C"
  }

  let error: SQLError

  init(_ kind: Kind, _ message: String) { error = SQLError(SQLState(kind.rawValue), message) }
  private init(_ error: SQLError) { self.error = error }

  /// Turns data exceptions into failures, but not interruptions or the lack of memory.
  static func converting<Result>(_ body: () throws -> Result) throws -> Result {
    do { return try body() } catch let error as SQLError where error.isDataException { throw JSONPathFailure(error) }
  }
}
