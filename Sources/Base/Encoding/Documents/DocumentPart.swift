/// Navigates an encoded `jsonb` value, or a part of one, in borrowed bytes that need not be valid (Docs/Decisions/0373).
///
///     scalar      kind | payload
///     container   kind | items | the offset at which each item ends | the number of items
///
/// The items of an array are its elements. Those of an object are a key and a value for each member, sorted by `compareKeys`. An
/// element is thus found in constant time, and a member by a binary search. Offsets count from the container's own start, so any
/// part is a valid document as it is. They follow the items, so that a writer never has to move what it has written for them.
/// Docs/Internals/Formats-sql.md has the details.
///
/// Each method checks the offsets that it follows, and throws `Damage` if one is impossible. It does not check the order of keys, or
/// the payloads of scalars. SQL's `JSONBView` does that for a part that becomes a value.
///
/// Invariant: an item lies within its container and is shorter, so a descent ends, and reads no other bytes.
@usableFromInline package struct DocumentPart {
  /// The first byte of a value. Values of different kinds sort in this order.
  @usableFromInline package enum Kind: UInt8, Sendable {
    case null, string, number, boolean, array, object

    @inlinable package var isScalar: Bool { self != .array && self != .object }

    /// Like `init(rawValue:)`, which other modules cannot inline.
    @inlinable @inline(__always) package init?(byte: UInt8) {
      switch byte {
      case 0: self = .null
      case 1: self = .string
      case 2: self = .number
      case 3: self = .boolean
      case 4: self = .array
      case 5: self = .object
      default: return nil
      }
    }
  }

  /// The bytes are not the encoding of a value.
  @usableFromInline package struct Damage: Error {
    @inlinable package init() {}
  }

  @usableFromInline package let bytes: UnsafeRawBufferPointer
  @usableFromInline package let kind: Kind
  /// Whether the whole document is known to be valid, so that its parts need no validation.
  @usableFromInline package let isValidated: Bool

  @inlinable @inline(__always) package init(_ bytes: UnsafeRawBufferPointer, isValidated: Bool = false) throws(Damage) {
    guard !bytes.isEmpty, let kind = Kind(byte: bytes[0]) else { throw Damage() }
    self.bytes = bytes
    self.kind = kind
    self.isValidated = isValidated
  }

  /// The characters of a string, or the text of a number.
  @inlinable package var payload: UnsafeRawBufferPointer { bytes.rest(1) }

  /// Keys sort by their length and then by their bytes, as in PostgreSQL.
  @inlinable @inline(__always)
  package static func compareKeys(_ a: UnsafeRawBufferPointer, _ b: UnsafeRawBufferPointer) -> Int {
    a.count != b.count ? a.count &- b.count : a.equals(b) ? 0 : a.order(b)
  }

  // MARK: - Containers

  /// The elements of an array, or the members of an object.
  @usableFromInline package struct Children {
    @usableFromInline let directory: DocumentDirectory
    @usableFromInline let hasKeys: Bool
    @usableFromInline let isValidated: Bool

    @inlinable @inline(__always) init(of container: DocumentPart) throws(Damage) {
      precondition(!container.kind.isScalar, "only a container has items")
      directory = try DocumentDirectory(container.bytes)
      hasKeys = container.kind == .object
      isValidated = container.isValidated
    }

    @inlinable @inline(__always) package var count: Int { hasKeys ? directory.itemCount &>> 1 : directory.itemCount }

    /// Returns an element, or the value of a member.
    @inlinable @inline(__always) package func value(at position: Int) throws(Damage) -> DocumentPart {
      try DocumentPart(directory.item(hasKeys ? 2 &* position &+ 1 : position), isValidated: isValidated)
    }

    @inlinable @inline(__always) package func key(at position: Int) throws(Damage) -> UnsafeRawBufferPointer {
      precondition(hasKeys, "only an object has keys")
      return try directory.item(2 &* position)
    }

    /// The container must be an object.
    @inlinable @inline(__always) package func position(ofKey wanted: UnsafeRawBufferPointer) throws(Damage) -> Int? {
      var low = 0
      var high = count
      while low < high {
        let middle = (low &+ high) &>> 1
        let order = DocumentPart.compareKeys(try key(at: middle), wanted)
        if order == 0 { return middle }
        if order < 0 { low = middle &+ 1 } else { high = middle }
      }
      return nil
    }
  }

  /// The value must be an array or an object.
  @inlinable @inline(__always) package func children() throws(Damage) -> Children { try Children(of: self) }

  // MARK: - Operators

  /// The operator `->` with a key. Returns nil unless this is an object with such a member.
  @inlinable package func member(_ key: UnsafeRawBufferPointer) throws(Damage) -> DocumentPart? {
    guard kind == .object else { return nil }
    let members = try children()
    guard let position = try members.position(ofKey: key) else { return nil }
    return try members.value(at: position)
  }

  /// The operator `->` with an index. A negative one counts from the end. A scalar is treated as an array of one element.
  @inlinable package func element(_ index: Int) throws(Damage) -> DocumentPart? {
    guard kind == .array else { return kind.isScalar && (index == 0 || index == -1) ? self : nil }
    let elements = try children()
    let position = index < 0 ? index + elements.count : index
    return position >= 0 && position < elements.count ? try elements.value(at: position) : nil
  }

  /// One step of the operator `#>`. The text is an index within an array, and a key elsewhere.
  package func following(_ step: UnsafeRawBufferPointer) throws(Damage) -> DocumentPart? {
    guard kind == .array else { return try member(step) }
    guard let index = Self.arrayIndex(step) else { return nil }
    return try element(index)
  }

  /// Reads a step of a path as an index of 32 bits. A sign may precede the digits. PostgreSQL also skips white space there, but the
  /// indexes that earlier releases have built depend on this result (Docs/Decisions/0394).
  package static func arrayIndex(_ step: UnsafeRawBufferPointer) -> Int? {
    let hasPlus = step.count > 1 && step[0] == UInt8(ascii: "+") && step[1] != UInt8(ascii: "-")
    guard let index = Int64(decimal: step.rest(hasPlus ? 1 : 0)), Int32(exactly: index) != nil else { return nil }
    return Int(index)
  }

  /// The operator `?`: whether the text is a key, an element, or the value itself.
  package func has(_ name: UnsafeRawBufferPointer) throws(Damage) -> Bool {
    guard !kind.isScalar else { return kind == .string && payload.equals(name) }
    let children = try children()
    guard kind == .array else { return try children.position(ofKey: name) != nil }
    for position in 0..<children.count {
      let element = try children.value(at: position)
      if element.kind == .string, element.payload.equals(name) { return true }
    }
    return false
  }

  /// The operator `@>`. It recurses as deeply as `other` is nested, and its time is at most the product of both sizes.
  ///
  /// `willSearch` gets the bytes of an array before each pass over it, and can end a long search by throwing.
  package func contains(_ other: DocumentPart, willSearch: (Int) throws -> Void) throws -> Bool {
    guard kind == .array, other.kind.isScalar else { return try covers(other, willSearch) }
    return try hasElement(covering: other, willSearch)
  }

  /// Like `contains`, but without the exception by which a whole array contains its scalars.
  private func covers(_ other: DocumentPart, _ willSearch: (Int) throws -> Void) throws -> Bool {
    guard kind == other.kind else { return false }
    guard kind != .number else { return significantDigits.equals(other.significantDigits) }
    guard !kind.isScalar else { return bytes.equals(other.bytes) }
    let wanted = try other.children()
    for position in 0..<wanted.count {
      let value = try wanted.value(at: position)
      let isCovered =
        try kind == .array
        ? hasElement(covering: value, willSearch) : member(wanted.key(at: position))?.covers(value, willSearch) == true
      guard isCovered else { return false }
    }
    return true
  }

  private func hasElement(covering other: DocumentPart, _ willSearch: (Int) throws -> Void) throws -> Bool {
    try willSearch(bytes.count)
    let elements = try children()
    for position in 0..<elements.count where try elements.value(at: position).covers(other, willSearch) { return true }
    return false
  }

  /// The text of a number without the zeros at the end of its fraction. Equal numbers differ in nothing else.
  private var significantDigits: UnsafeRawBufferPointer {
    let text = payload
    let point = text.offset(of: UInt8(ascii: "."))
    var end = text.count
    while end > point, text[end - 1] == UInt8(ascii: "0") || end - 1 == point { end -= 1 }
    return text.part(0, end)
  }
}
