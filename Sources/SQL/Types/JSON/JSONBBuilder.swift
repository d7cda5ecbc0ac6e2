import FSEncoding

/// Writes the encoding of one `jsonb` value (`DocumentPart`) from front to back.
///
/// Between `begin` and `end` come the elements of an array, or a key and a value for each member of an object. Members can come in
/// any order. Of several with the same key, the last one counts.
package struct JSONBBuilder {
  /// A container that has not ended.
  package struct Container {
    fileprivate let start: Int
    /// The position of its first item in `ends`.
    fileprivate let firstItem: Int
  }

  /// The offsets of a member of an open object.
  private struct Member {
    let start: Int
    let keyEnd: Int
    let end: Int
  }

  private var bytes: [UInt8] = []
  /// Where each item of the open containers ends.
  private var ends: [Int] = []
  private var sortedBytes = 0
  /// Whether a member has replaced another one.
  package private(set) var hasRepeatedKey = false

  /// Sorting moves a value once for each object around it. This limits the time for a huge value in hundreds of them.
  private static var sortedBytesMax: Int { 4 << 30 }

  package init() {}

  init(capacity: Int) {
    bytes.reserveCapacity(capacity)
    ends.reserveCapacity(28)
  }

  /// Prepares for another value. Small buffers are kept.
  package mutating func reset() {
    let isSmall = bytes.capacity <= 4 << 10
    bytes.removeAll(keepingCapacity: isSmall)
    ends.removeAll(keepingCapacity: isSmall)
    sortedBytes = 0
    hasRepeatedKey = false
  }

  /// Passes the complete value without copying it.
  package func withView(_ body: (JSONBView) -> Void) {
    precondition(ends.count == 1, "the builder has one complete value")
    bytes.withUnsafeBytes { body(JSONBView(trusted: $0)) }
  }

  /// The result has little spare capacity, which no budget would count.
  func finish() -> JSONB {
    precondition(ends.count == 1, "the builder has one complete value")
    return JSONB(encoded: bytes.capacity <= 2 * bytes.count + 32 ? bytes : bytes.withBytes { [UInt8](copying: $0) })
  }

  /// Reserves the memory of what has been written. Throws 54000 or 53200.
  package func checkSize() throws {
    try SQLLimits.checkLimit(ofLength: bytes.count)
    try SQLLimits.checkMemory(2 * bytes.count + 24 * ends.count)
  }

  // MARK: - Items

  /// The key must be valid text.
  package mutating func append(key: UnsafeRawBufferPointer) { append(item: key) }
  package mutating func append(key: [UInt8]) { key.withBytes { append(item: $0) } }
  package mutating func append(_ value: JSONBView) { append(item: value.bytes) }
  package mutating func append(_ value: JSONB) { value.withView { append($0) } }

  @inline(__always) private mutating func append(item: UnsafeRawBufferPointer) {
    bytes.appendBytes(item)
    ends.append(bytes.count)
  }

  /// Appends a scalar. `payload` must append what is valid for the kind.
  @inline(__always) mutating func append(_ kind: JSONB.Kind, payload: (inout [UInt8]) throws -> Void) rethrows {
    bytes.append(kind.rawValue)
    try payload(&bytes)
    ends.append(bytes.count)
  }

  @inline(__always) mutating func append(_ kind: JSONB.Kind, _ payload: UnsafeRawBufferPointer) {
    bytes.appendFields(bytesMax: 1 + payload.count) {
      $0.write(kind.rawValue)
      $0.writeBytes(payload)
    }
    ends.append(bytes.count)
  }

  mutating func appendNull() { append(.null) { _ in } }
  mutating func append(bool: Bool) { append(.boolean) { $0.append(bool ? 1 : 0) } }

  /// Copies some elements or members of another container.
  package mutating func append(_ positions: Range<Int>, of container: JSONBView) throws {
    try SQLLimits.checkMemory(24 * (ends.count + positions.count))
    for position in positions {
      if container.kind == .object { append(key: container.key(at: position)) }
      append(container[position])
    }
  }

  // MARK: - Containers

  package mutating func begin(_ kind: JSONB.Kind) -> Container {
    assert(!kind.isScalar, "only a container has items")
    bytes.append(kind.rawValue)
    return Container(start: bytes.count - 1, firstItem: ends.count)
  }

  /// Ends the innermost container. Throws 54000, 54001 or 53200.
  package mutating func end(_ container: Container) throws {
    try checkSize()
    if bytes[container.start] == JSONB.Kind.object.rawValue, !keysAscend(in: container) {
      try sortMembers(of: container)
    }
    let count = ends.count - container.firstItem
    var width = 1
    while DocumentDirectory.offsetBytes(forSize: bytes.count - container.start + width * (count + 1)) > width {
      width *= 2
    }
    bytes.appendFields(bytesMax: width * count + 8) { [ends] fields in
      for item in container.firstItem..<ends.count { fields.write(UInt64(ends[item] - container.start), length: width) }
      fields.write(UInt64(count), length: width)
    }
    ends.removeLast(count)
    ends.append(bytes.count)
  }

  private func memberCount(of object: Container) -> Int {
    precondition((ends.count - object.firstItem) % 2 == 0, "each key has a value")
    return (ends.count - object.firstItem) / 2
  }

  @inline(__always) private func member(_ position: Int, of object: Container) -> Member {
    let item = object.firstItem + 2 * position
    return Member(start: position == 0 ? object.start + 1 : ends[item - 1], keyEnd: ends[item], end: ends[item + 1])
  }

  @inline(__always) private static func compare(_ a: Member, _ b: Member, in bytes: UnsafeRawBufferPointer) -> Int {
    DocumentPart.compareKeys(bytes.part(a.start, a.keyEnd &- a.start), bytes.part(b.start, b.keyEnd &- b.start))
  }

  private func keysAscend(in object: Container) -> Bool {
    bytes.withBytes { bytes in
      (1..<max(memberCount(of: object), 1)).allSatisfy {
        Self.compare(member($0 - 1, of: object), member($0, of: object), in: bytes) < 0
      }
    }
  }

  private mutating func sortMembers(of object: Container) throws {
    let start = object.start + 1
    let size = bytes.count - start
    sortedBytes += size
    guard sortedBytes <= Self.sortedBytesMax else { throw SQLError.tooComplex }
    let count = memberCount(of: object)
    withUnsafeTemporaryAllocation(of: Member.self, capacity: count) { space in
      var members = UnsafeMutableBufferPointer(rebasing: space[..<count])
      for position in 0..<count { members.initializeElement(at: position, to: member(position, of: object)) }
      bytes.withBytes { bytes in members.sort { Self.compare($0, $1, in: bytes).or($0.start - $1.start) < 0 } }
      withUnsafeTemporaryAllocation(byteCount: size, alignment: 1) { sorted in
        let length = copyDistinct(UnsafeBufferPointer(members), of: object, to: sorted)
        bytes.removeLast(size)
        bytes.appendBytes(UnsafeRawBufferPointer(sorted).part(0, length))
      }
    }
  }

  /// Copies the last member with each key, and replaces the object's `ends`. Returns the number of bytes.
  private mutating func copyDistinct(
    _ members: UnsafeBufferPointer<Member>, of object: Container, to target: UnsafeMutableRawBufferPointer
  ) -> Int {
    guard let base = target.baseAddress else { preconditionFailure("an unsorted object has members") }
    var fields = FieldWriter(base, capacity: target.count)
    var item = object.firstItem
    let unsorted = bytes
    unsorted.withBytes { source in
      for (position, member) in members.enumerated() {
        if position + 1 < members.count, Self.compare(member, members[position + 1], in: source) == 0 { continue }
        let shift = object.start + 1 + fields.count - member.start
        ends[item] = member.keyEnd + shift
        ends[item + 1] = member.end + shift
        item += 2
        fields.writeBytes(source.part(member.start, member.end - member.start))
      }
    }
    if item < ends.count { hasRepeatedKey = true }
    ends.removeLast(ends.count - item)
    return fields.count
  }
}
