/// Encodes a value as JSON without white space, and with the members of each object sorted by their names (Docs/Decisions/0307).
///
/// The bytes are those of Foundation's `JSONEncoder` with `sortedKeys`, which earlier releases have stored. That encoder builds a tree of
/// dictionaries first. This one appends to a single buffer, and sorts an object's members there when the object ends.
///
/// A container ends when an enclosing one is used again, and must not be used afterwards. Coding paths and `superEncoder` are not
/// supported, and `Data`, `Date` and `URL` get no special form.
struct SortedJSONEncoder: Encoder {
  private let output: JSONOutput
  /// The number of containers around the value.
  private let depth: Int

  var codingPath: [any CodingKey] { [] }
  var userInfo: [CodingUserInfoKey: Any] { [:] }

  /// Throws if a number is not finite.
  static func encode(_ value: some Encodable) throws -> [UInt8] {
    let output = JSONOutput()
    try SortedJSONEncoder(output: output, depth: 0).encode(value)
    return output.bytes
  }

  func container<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
    output.open(.object, at: depth)
    return KeyedEncodingContainer(Members<Key>(inner: SortedJSONEncoder(output: output, depth: depth + 1)))
  }

  func unkeyedContainer() -> any UnkeyedEncodingContainer {
    output.open(.array, at: depth)
    return Elements(inner: SortedJSONEncoder(output: output, depth: depth + 1))
  }

  func singleValueContainer() -> any SingleValueEncodingContainer { self }
}

extension SortedJSONEncoder: SingleValueEncodingContainer {
  func encodeNil() { output.append(literal: "null") }
  func encode(_ value: Bool) { output.append(literal: value ? "true" : "false") }
  func encode(_ value: String) { output.append(quoting: value) }
  func encode(_ value: some BinaryInteger & Encodable) { output.append(literal: String(value)) }

  func encode(_ value: some BinaryFloatingPoint & CustomStringConvertible & Encodable) throws {
    guard value.isFinite else {
      throw EncodingError.invalidValue(value, EncodingError.Context(codingPath: [], debugDescription: "not finite"))
    }
    let text = value.description
    output.append(literal: text.hasSuffix(".0") ? String(text.dropLast(2)) : text)
  }

  func encode(_ value: some Encodable) throws {
    let start = output.bytes.count
    try value.encode(to: self)
    output.close(downTo: depth)
    if output.bytes.count == start { output.append(literal: "{}") }
  }
}

extension SortedJSONEncoder {
  private struct Members<Key: CodingKey>: KeyedEncodingContainerProtocol {
    let inner: SortedJSONEncoder

    var codingPath: [any CodingKey] { [] }

    /// Returns the encoder for the member's value.
    private func begin(_ key: Key) -> SortedJSONEncoder {
      inner.output.beginMember(named: key.stringValue, at: inner.depth)
      return inner
    }

    func encodeNil(forKey key: Key) { begin(key).encodeNil() }
    func encode(_ value: Bool, forKey key: Key) { begin(key).encode(value) }
    func encode(_ value: String, forKey key: Key) { begin(key).encode(value) }
    func encode(_ value: some BinaryInteger & Encodable, forKey key: Key) { begin(key).encode(value) }
    func encode(_ value: some Encodable, forKey key: Key) throws { try begin(key).encode(value) }

    func nestedContainer<Nested: CodingKey>(keyedBy type: Nested.Type, forKey key: Key) -> KeyedEncodingContainer<
      Nested
    > {
      begin(key).container(keyedBy: type)
    }

    func nestedUnkeyedContainer(forKey key: Key) -> any UnkeyedEncodingContainer { begin(key).unkeyedContainer() }
    func superEncoder() -> any Encoder { preconditionFailure("no encoded type is a subclass") }
    func superEncoder(forKey key: Key) -> any Encoder { superEncoder() }
  }

  private struct Elements: UnkeyedEncodingContainer {
    let inner: SortedJSONEncoder
    private(set) var count = 0

    var codingPath: [any CodingKey] { [] }

    /// Returns the encoder for the next element.
    private mutating func begin() -> SortedJSONEncoder {
      count += 1
      inner.output.beginElement(at: inner.depth)
      return inner
    }

    mutating func encodeNil() { begin().encodeNil() }
    mutating func encode(_ value: some Encodable) throws { try begin().encode(value) }

    mutating func nestedContainer<Key: CodingKey>(keyedBy type: Key.Type) -> KeyedEncodingContainer<Key> {
      begin().container(keyedBy: type)
    }

    mutating func nestedUnkeyedContainer() -> any UnkeyedEncodingContainer { begin().unkeyedContainer() }
    func superEncoder() -> any Encoder { preconditionFailure("no encoded type is a subclass") }
  }
}

/// The text so far, and the containers that are open in it.
private final class JSONOutput {
  enum Kind { case object, array }

  private struct Container {
    let kind: Kind
    /// The offset after the opening bracket.
    let start: Int
    /// The position of its first entry in `members`.
    let firstMember: Int
  }

  private struct Member {
    let name: String
    /// The first eight bytes of the name, which decide most comparisons.
    let prefix: UInt64
    /// The offsets of the name's opening quote, and after the value. The end is set when the object is closed.
    let start: Int
    var end = 0

    static func precedes(_ a: Member, _ b: Member) -> Bool {
      a.prefix == b.prefix ? a.name.utf8.lexicographicallyPrecedes(b.name.utf8) : a.prefix < b.prefix
    }
  }

  @exclusivity(unchecked) private(set) var bytes: [UInt8] = []
  /// From the outermost one on.
  @exclusivity(unchecked) private var containers: [Container] = []
  /// Those of the open objects, in the order of the text.
  @exclusivity(unchecked) private var members: [Member] = []
  @exclusivity(unchecked) private var sorted: [UInt8] = []

  // MARK: - Containers

  /// Begins a container inside `depth` others. A value that asks for its container again continues it.
  func open(_ kind: Kind, at depth: Int) {
    if containers.count > depth {
      return precondition(containers[depth].kind == kind, "a value has one kind of container")
    }
    bytes.append(UInt8(ascii: kind == .object ? "{" : "["))
    containers.append(Container(kind: kind, start: bytes.count, firstMember: members.count))
  }

  /// Ends all containers but the outermost `depth`.
  func close(downTo depth: Int) {
    while containers.count > depth {
      let container = containers.removeLast()
      if members.count > container.firstMember + 1 { sortMembers(of: container) }
      members.removeLast(members.count - container.firstMember)
      bytes.append(UInt8(ascii: container.kind == .object ? "}" : "]"))
    }
  }

  /// `depth` includes the array.
  func beginElement(at depth: Int) {
    close(downTo: depth)
    precondition(containers.count == depth, "a container is not used after its end")
    if bytes.count > containers[depth - 1].start { bytes.append(UInt8(ascii: ",")) }
  }

  /// `depth` includes the object.
  func beginMember(named name: String, at depth: Int) {
    beginElement(at: depth)
    var prefix: UInt64 = 0
    for (position, byte) in zip(0..<8, name.utf8) { prefix |= UInt64(byte) << UInt64(56 - 8 * position) }
    members.append(Member(name: name, prefix: prefix, start: bytes.count))
    append(quoting: name)
    bytes.append(UInt8(ascii: ":"))
  }

  private func sortMembers(of object: Container) {
    let range = object.firstMember..<members.count
    for position in range {
      members[position].end = position + 1 < members.count ? members[position + 1].start - 1 : bytes.count
    }
    members.withUnsafeMutableBufferPointer { $0[range].sort(by: Member.precedes) }
    sorted.removeAll(keepingCapacity: true)
    for position in range {
      if !sorted.isEmpty { sorted.append(UInt8(ascii: ",")) }
      sorted += bytes[members[position].start..<members[position].end]
    }
    bytes.replaceSubrange(object.start..., with: sorted)
  }

  // MARK: - Scalars

  func append(literal: String) {
    var text = literal
    text.withUTF8 { bytes += $0 }
  }

  func append(quoting string: String) {
    var text = string
    bytes.append(UInt8(ascii: "\""))
    text.withUTF8 { utf8 in
      var rest = utf8[...]
      while let position = rest.firstIndex(where: Self.needsEscape) {
        bytes += UnsafeBufferPointer(rebasing: rest[..<position])
        append(literal: Self.escape(utf8[position]))
        rest = rest[(position + 1)...]
      }
      bytes += UnsafeBufferPointer(rebasing: rest)
    }
    bytes.append(UInt8(ascii: "\""))
  }

  private static func needsEscape(_ byte: UInt8) -> Bool {
    byte < 0x20 || byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "\\") || byte == UInt8(ascii: "/")
  }

  private static func escape(_ byte: UInt8) -> String {
    switch byte {
    case 0x08: "\\b"
    case 0x09: "\\t"
    case 0x0A: "\\n"
    case 0x0C: "\\f"
    case 0x0D: "\\r"
    case ..<0x20: (byte < 0x10 ? "\\u000" : "\\u00") + String(byte, radix: 16)
    default: "\\" + String(Unicode.Scalar(byte))
    }
  }
}
