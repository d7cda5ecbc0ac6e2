/// A `jsonb` value.
@usableFromInline package enum JSONB: Sendable {
  @usableFromInline package typealias Member = (key: [UInt8], value: JSONB)

  case null
  case bool(Bool)
  indirect case number(Numeric)
  case string([UInt8])
  case array([JSONB])
  /// The keys are distinct, and sorted by length and then by bytes. Use `init(members:)`.
  case object([Member])

  /// Of several members with the same key, the last one counts.
  package init(members: [Member]) {
    var distinct: [Member] = []
    for member in members.sorted(by: { Self.compareKeys($0.key, $1.key) < 0 }) {
      if distinct.last?.key == member.key { distinct.removeLast() }
      distinct.append(member)
    }
    self = .object(distinct)
  }

  init(text: [UInt8]) throws {
    var budget = SQLLimits.valueBytesMax
    try self.init(JSONDocument(text), budget: &budget)
  }

  /// The budget limits the digits that exponents expand to.
  private init(_ document: JSONDocument, budget: inout Int) throws {
    try StackGuard.check()
    switch document.content {
    case .null: self = .null
    case .bool(let value): self = .bool(value)
    case .number:
      let number = try Numeric(text: Array(document.text))
      budget -= number.magnitude.digitCount + number.scale
      if budget < 0 { try SQLLimits.checkLength(.max) }
      self = .number(number)
    case .string(let text): self = .string(text)
    case .array(let elements): self = .array(try elements.map { try JSONB($0, budget: &budget) })
    case .object(let members): self.init(members: try members.map { ($0.key, try JSONB($0.value, budget: &budget)) })
    }
  }

  static func compareKeys(_ a: [UInt8], _ b: [UInt8]) -> Int { (a.count - b.count).or(a.compare(b)) }

  /// Returns the value as a datum. Throws if it is too large or too deeply nested, which a recursive query can cause.
  package func checked() throws -> Datum {
    guard depth <= SQLLimits.depthMax else { throw SQLError.tooComplex }
    try SQLLimits.checkMemory(byteCount)
    return .jsonb(self)
  }

  package var depth: Int {
    switch self {
    case .array(let elements): 1 + elements.reduce(0) { max($0, $1.depth) }
    case .object(let members): 1 + members.reduce(0) { max($0, $1.value.depth) }
    default: 0
    }
  }

  package var byteCount: Int {
    switch self {
    case .null, .bool: 16
    case .number(let number): 96 + 4 * number.magnitude.limbs.count + number.scale
    case .string(let text): 48 + text.count
    case .array(let elements): elements.reduce(48) { $0 + $1.byteCount }
    case .object(let members): members.reduce(48) { $0 + 40 + $1.key.count + $1.value.byteCount }
    }
  }

  package var typeName: String { ["null", "string", "number", "boolean", "array", "object"][rank] }
  package var isScalar: Bool { rank < 4 }
  package var isEmptyContainer: Bool {
    switch self {
    case .array(let elements): elements.isEmpty
    case .object(let members): members.isEmpty
    default: false
    }
  }

  /// Values of different types are sorted by this.
  package var rank: Int {
    switch self {
    case .null: 0
    case .string: 1
    case .number: 2
    case .bool: 3
    case .array: 4
    case .object: 5
    }
  }

  package subscript(key key: [UInt8]) -> JSONB? {
    if case .object(let members) = self { members.first { $0.key == key }?.value } else { nil }
  }

  /// A negative index counts from the end. A scalar is treated as an array of one element.
  package subscript(index index: Int) -> JSONB? {
    if case .array(let elements) = self {
      elements.element(wrapping: index)
    } else {
      isScalar ? [self].element(wrapping: index) : nil
    }
  }

  /// The result of `->>`: a string without its quotes, or null for JSON's null.
  package var unquoted: Datum {
    switch self {
    case .null: .null
    case .string(let string): .bytes(string)
    default: .bytes(text)
    }
  }

  // MARK: Output

  package var text: [UInt8] {
    var out: [UInt8] = []
    append(to: &out, indent: nil)
    return out
  }

  /// With an indentation level, writes one element per line.
  package func append(to out: inout [UInt8], indent: Int?) {
    func appendList<Item>(
      _ items: [Item], _ brackets: String, _ out: inout [UInt8], _ append: (Item, inout [UInt8]) -> Void
    ) {
      out += brackets.utf8.prefix(1)
      for (position, item) in items.enumerated() {
        if position > 0 { out.append(indent == nil ? ", " : ",") }
        if let indent { out.append("\n" + String(repeating: "    ", count: indent + 1)) }
        append(item, &out)
      }
      if let indent { out.append("\n" + String(repeating: "    ", count: indent)) }
      out += brackets.utf8.suffix(1)
    }
    switch self {
    case .null: out.append("null")
    case .bool(let value): out.append(value ? "true" : "false")
    case .number(let number): out += number.text
    case .string(let text): out.append(jsonString: text)
    case .array(let elements): appendList(elements, "[]", &out) { $0.append(to: &$1, indent: indent.map { $0 + 1 }) }
    case .object(let members):
      appendList(members, "{}", &out) { member, out in
        out.append(jsonString: member.key)
        out.append(": ")
        member.value.append(to: &out, indent: indent.map { $0 + 1 })
      }
    }
  }

  // MARK: Comparison

  /// The rank of a whole value. In PostgreSQL, an empty array sorts before all scalars, but only at the top level.
  var documentRank: Int { if case .array(let elements) = self, elements.isEmpty { -1 } else { rank } }

  func compareDocuments(_ other: JSONB) -> Int { (documentRank - other.documentRank).or(compare(other)) }

  private func compare(_ other: JSONB) -> Int {
    switch (self, other) {
    case (.bool(let a), .bool(let b)): (a ? 1 : 0) - (b ? 1 : 0)
    case (.number(let a), .number(let b)): a.compare(b)
    case (.string(let a), .string(let b)): a.compare(b)
    case (.array(let a), .array(let b)):
      zip(a, b).reduce(a.count - b.count) { order, pair in order.or(pair.0.compare(pair.1)) }
    case (.object(let a), .object(let b)):
      zip(a, b).reduce(a.count - b.count) { order, pair in
        order.or(pair.0.key.compare(pair.1.key)).or(pair.0.value.compare(pair.1.value))
      }
    default: rank - other.rank
    }
  }

  func hash(into hasher: inout Hasher) {
    switch self {
    case .null: hasher.combine(0)
    case .bool(let value): hasher.combine(value)
    case .number(let number): Datum.numeric(number).hash(into: &hasher)
    case .string(let text): hasher.combine(text)
    case .array(let elements): for element in elements { element.hash(into: &hasher) }
    case .object(let members):
      for member in members {
        hasher.combine(member.key)
        member.value.hash(into: &hasher)
      }
    }
  }

  /// The operator `@>`. `step` is called for each comparison, and can end a long search by throwing.
  package func contains(_ other: JSONB, isTopLevel: Bool = true, step: () throws -> Void) rethrows -> Bool {
    try step()
    switch (self, other) {
    case (.object, .object(let members)):
      return try members.allSatisfy {
        try self[key: $0.key]?.contains($0.value, isTopLevel: false, step: step) ?? false
      }
    case (.array(let elements), .array(let wanted)):
      return try wanted.allSatisfy { item in
        try elements.contains { try $0.contains(item, isTopLevel: false, step: step) }
      }
    case (.array(let elements), _) where isTopLevel && other.isScalar:
      return elements.contains { $0.compare(other) == 0 }
    default: return isScalar && compare(other) == 0
    }
  }
}
