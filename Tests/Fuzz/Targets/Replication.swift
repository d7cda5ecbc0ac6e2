import FSSQLTypes

@testable import FSSQLDecoding
@testable import FSSQLSession
@testable import FSSQLSubscriber
@testable import TestSQL

extension FuzzTarget {
  private static let replicationMemory = MemoryBound(base: 1 << 20, perInputByte: 256)

  /// A command that a consumer sends to the publisher, including the options for `pgoutput`.
  static let replicationCommand = FuzzTarget("replication-command", inputBytesMax: 512, memory: replicationMemory) {
    input in
    do {
      guard case .start(_, _, let options)? = try ReplicationCommand.parse(input.bytes) else { return }
      require(try !PGOutputOptions(options).publications.isEmpty, "a stream has a publication")
    } catch {
      require(error is SQLError, "errors are typed")
    }
  }

  /// What a source sends to the subscriber: the body of a Relation message, and then the kind and the tuples of each change.
  static let pgoutput = FuzzTarget("pgoutput", inputBytesMax: 512, memory: replicationMemory) {
    let relation: [[UInt8]] = [
      .int32(16_384), .string("public"), .string("t"), utf8("d"), .int16(2), [1], .string("a"), .int32(23), .int32(-1),
      [0], .string("b"), .int32(25), .int32(-1),
    ]
    let old: [UInt8] = [0, 2] + utf8("t\0\0\0\u{1}7n")
    let new: [UInt8] = [0, 2] + utf8("b\0\0\0\u{4}\0\0\0\u{8}u")
    let changes: [[[UInt8]]] = [[utf8("IN"), old], [utf8("UK"), old, utf8("N"), new], [utf8("DO"), old]]
    return changes.map { Array((relation + $0).joined()) }
  } run: { input in
    input.bytes.withUnsafeBytes { (bytes: UnsafeRawBufferPointer) in
      var reader = SourceReader(bytes)
      guard let relation = try? SourceRelation(&reader) else { return }
      while let kind = try? reader.letter(), let change = try? SourceChange(kind, of: relation, commitLSN: 1, &reader) {
        require(change.old != nil || change.new != nil, "a change has a tuple")
        for case let tuple? in [change.old, change.new] { checkTuple(tuple, of: change) }
      }
    }
  }

  private static func checkTuple(_ tuple: [SourceChange.Value], of change: SourceChange) {
    require(tuple.count == change.relation.columns.count, "a tuple has a value for each column")
    for value in tuple {
      switch value {
      case .text(let range), .binary(let range):
        require(range.upperBound <= change.message.count, "a value lies within its message")
      case .null, .unchanged: break
      }
    }
  }
}
