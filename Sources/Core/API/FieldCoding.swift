import FSEncoding
import FSPrimitives
import FSRaft

package enum PeerLimits {
  package static let textBytesMax = 64 << 10
  package static let bodyBytesMax = 17 << 20
  package static let entryBytesMax = 2 << 20
  package static let entriesMax = 1 << 16
  /// A version holds 44 bits of an index. The limit leaves a million indexes for the entries that follow in a message.
  package static let indexMax: UInt64 = 1 << 44 - 1 << 20
  /// Each election raises the term by one. The limit leaves a million terms for later elections.
  package static let termMax: UInt64 = 1 << 48 - 1 << 20
  static let operationsMax: UInt64 = 1 << 20
}

extension FieldWriter {
  @inline(__always) package mutating func write(_ member: Member) {
    writeVarint(UInt64(member.node.rawValue))
    write(member.incarnation.rawValue)
  }
  @inline(__always) package mutating func write(_ flag: Bool) { write(UInt8(flag ? 1 : 0)) }
}

extension ByteWriter {
  package mutating func write(_ member: Member) {
    writeFields(bytesMax: FieldWriter.varintBytesMax + 8) { $0.write(member) }
  }
  package mutating func write(_ flag: Bool) { bytes.append(flag ? 1 : 0) }
  package mutating func writeOptional(_ text: String?) {
    write(text != nil)
    if let text { writeSized(text) }
  }
  package mutating func writeOptional(_ bytes: [UInt8]?) {
    write(bytes != nil)
    if let bytes { writeSized(bytes) }
  }
  package mutating func write(_ texts: [String]) {
    writeVarint(UInt64(texts.count))
    for text in texts { writeSized(text) }
  }
}

extension ByteReader {
  package mutating func readMember() throws(DecodeError) -> Member {
    let node = try readVarint()
    guard node <= UInt64(UInt32.max) else { throw .invalid("node ID exceeds 32 bits") }
    return Member(node: NodeID(UInt32(node)), incarnation: Incarnation(try read()))
  }
  package mutating func readFlag() throws(DecodeError) -> Bool {
    let value: UInt8 = try read()
    guard value <= 1 else { throw .invalid("flag is neither 0 nor 1") }
    return value == 1
  }
  package mutating func readOwned(limit: Int) throws(DecodeError) -> [UInt8] { [UInt8](try readSized(limit: limit)) }
  mutating func readOptionalText() throws(DecodeError) -> String? {
    try readFlag() ? try readText(limit: PeerLimits.textBytesMax) : nil
  }
  package mutating func readOptionalBytes() throws(DecodeError) -> [UInt8]? {
    try readFlag() ? try readOwned(limit: PeerLimits.textBytesMax) : nil
  }
  /// Reads a count within `counts`, and then that many elements.
  mutating func readList<Element>(
    _ counts: ClosedRange<Int>, _ element: (inout ByteReader) throws(DecodeError) -> Element
  )
    throws(DecodeError) -> [Element]
  {
    guard let count = Int(exactly: try readVarint()), counts.contains(count) else {
      throw .invalid("list length out of range")
    }
    var list: [Element] = []
    for _ in 0..<count { list.append(try element(&self)) }
    return list
  }
  package mutating func readTexts() throws(DecodeError) -> [String] {
    let count = try readVarint()
    guard count <= 1000 else { throw .invalid("too many strings in message") }
    var texts: [String] = []
    for _ in 0..<count { texts.append(try readText(limit: PeerLimits.textBytesMax)) }
    return texts
  }
  package mutating func readIndex() throws(DecodeError) -> LogIndex {
    let index = try readVarint()
    guard index <= PeerLimits.indexMax else { throw .invalid("log index out of range") }
    return LogIndex(index)
  }
  package mutating func readTerm() throws(DecodeError) -> Term {
    let term = try readVarint()
    guard term <= PeerLimits.termMax else { throw .invalid("term out of range") }
    return Term(term)
  }
}
