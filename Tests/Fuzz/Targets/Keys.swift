import FSPrimitives

@testable import FSSchema
@testable import FSTables

extension FuzzTarget {
  /// Keys in paths and in JSON: a line with the table, a line with the key's path segment, then a key as JSON.
  static let key = FuzzTarget("key", memory: MemoryBound(base: 4 << 20, perInputByte: 256)) { input in
    var input = input
    let shard = Shard()
    guard let table = shard.table(input.line()) else { return }
    let path = input.line()
    let json = input.rest()
    checkKey(table) { key throws(Rejection) in
      try path.withBytes { raw throws(Rejection) in try table.appendKey(path: raw, to: &key) }
    }
    checkKey(table) { key throws(Rejection) in
      try json.withBytes { raw throws(Rejection) in try table.appendKey(json: raw, to: &key) }
    }
    for isOpen in [false, true] {
      var beginning: [UInt8] = []
      do throws(Rejection) {
        _ = try path.withBytes { raw throws(Rejection) in
          try table.appendComponents(path: raw, openEnd: isOpen, to: &beginning)
        }
      } catch { checkRejection(error) }
    }
  }

  /// Checks that a key survives round trips through its path, its JSON and its values.
  private static func checkKey(_ table: Table, _ read: (inout [UInt8]) throws(Rejection) -> Void) {
    var key: [UInt8] = []
    do throws(Rejection) { try read(&key) } catch { return checkRejection(error) }
    require(key.withBytes { table.isValidKey($0) }, "a key that was read is valid")
    var path: [UInt8] = []
    var json: [UInt8] = []
    key.withBytes {
      table.appendPath(key: $0, to: &path)
      table.appendJSON(key: $0, to: &json)
    }
    require(key.withBytes { table.key(table.values(key: $0)) } == key, "a key survives a round trip through its values")
    var again: [UInt8] = []
    do throws(Rejection) {
      try path.withBytes { raw throws(Rejection) in try table.appendKey(path: raw, to: &again) }
      require(again == key, "a key survives a round trip through its path `\(text(path))`")
      again = []
      try json.withBytes { raw throws(Rejection) in try table.appendKey(json: raw, to: &again) }
      require(again == key, "a key survives a round trip through its JSON `\(text(json))`")
    } catch { fatalError("an encoded key was rejected: \(error.detail)") }
  }
}
