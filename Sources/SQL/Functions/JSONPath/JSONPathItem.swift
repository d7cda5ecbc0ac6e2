import FSSQLTypes

/// One item of the sequence that a `jsonpath` yields.
struct JSONPathItem {
  /// For a date or a time, its text.
  let json: JSONBSlice
  /// A hash of the item's place in its document, which `.keyvalue()` shows as the `id` of an object. The root has 0.
  var place: UInt64 = 0
  /// Set for a date or a time.
  var dateTime: JSONPathDateTime?
  /// The size of the object of `.keyvalue()` that the item keeps in memory.
  private(set) var copiedBytes = 0

  init(_ json: JSONB) { self.json = JSONBSlice(json) }
  init(part: JSONBSlice) { json = part }

  init(_ value: JSONPathDateTime, _ context: any FunctionContext) throws {
    self.init(.string(try value.text(context)))
    dateTime = value
  }

  var number: Numeric? { json.kind == .number ? json.copy.number : nil }
  var string: [UInt8]? { json.kind == .string && dateTime == nil ? json.copy.string : nil }
  var isArray: Bool { json.kind == .array }

  /// Returns an item that this one contains or produces. Each must have another position.
  func child(_ json: JSONBSlice, at position: Int) -> JSONPathItem {
    var child = JSONPathItem(part: json)
    let mixed: UInt64 = place ^ (place >> 32)
    child.place = (mixed &+ UInt64(position + 1)) &* 0x9E37_79B9_7F4A_7C15
    child.copiedBytes = copiedBytes
    return child
  }

  /// Visits the elements of an array, or the values of an object.
  func forEachChild(_ visit: (JSONPathItem) throws -> Void) throws {
    for position in 0..<json.count { try visit(child(json[position], at: position)) }
  }

  /// Visits the objects of `.keyvalue()`.
  func forEachPair(_ memory: MemoryAccount, _ visit: (JSONPathItem) throws -> Void) throws {
    guard json.kind == .object else {
      throw JSONPathFailure(.objectNotFound, "jsonpath item method .keyvalue() needs an object")
    }
    // Clients that read numbers as doubles keep 53 bits.
    let id = JSONB.number(Numeric(place >> 11))
    for position in 0..<json.count {
      let pair = try JSONB.build { builder in
        let object = builder.begin(.object)
        for (key, value) in [("id", id), ("key", .string(json.key(at: position))), ("value", json[position].copy)] {
          builder.append(key: Array(key.utf8))
          builder.append(value)
        }
        try builder.end(object)
      }
      var item = child(JSONBSlice(pair), at: json.count + position)
      item.copiedBytes = pair.bytes.count
      let reservation = try MemoryReservation(memory, bytes: item.copiedBytes)
      defer { reservation.releaseAll() }
      try visit(item)
    }
  }
}

/// An error that the document has caused. It makes a predicate unknown, and the argument `silent` suppresses it.
struct JSONPathFailure: Error {
  /// The raw value is the SQLSTATE.
  enum Kind: String {
    case invalidDateTime = "22031"
    case invalidSubscript = "22033"
    case severalItems = "22034"
    case noItem = "22035"
    case nonNumericItem = "22036"
    case singletonRequired = "22038"
    case arrayNotFound = "22039"
    case memberNotFound = "2203A"
    case numberNotFound = "2203B"
    case objectNotFound = "2203C"
    case scalarRequired = "2203F"
  }

  let error: SQLError

  init(_ kind: Kind, _ message: String) { error = SQLError(SQLState(kind.rawValue), message) }
  init(_ error: SQLError) { self.error = error }

  /// The error of an accessor that does not fit its item. The key is that of a missing member.
  init(structural kind: Kind, in item: JSONB.Kind, key: [UInt8] = []) {
    switch kind {
    case .memberNotFound: self.init(kind, "JSON \(item.name) does not contain key \"\(String(utf8: key))\"")
    case .objectNotFound: self.init(kind, "the jsonpath accessor .* needs an object")
    case .arrayNotFound: self.init(kind, "the jsonpath accessor needs an array, not a JSON \(item.name)")
    default: self.init(kind, "jsonpath array subscript is out of bounds")
    }
  }

  /// Turns data exceptions into failures, but not interruptions or the lack of memory.
  static func converting<Result>(_ body: () throws -> Result) throws -> Result {
    do { return try body() } catch let error as SQLError where error.isDataException { throw JSONPathFailure(error) }
  }
}
