import FSEncoding

@testable import FSSchema
@testable import FSTables

extension FuzzTarget {
  /// The body of `POST /v1/tables`. A valid table is created, described, dropped and removed.
  static let tableDescription = FuzzTarget(
    "table-description", memory: MemoryBound(base: 4 << 20, perInputByte: 1024)
  ) { input in
    let description: TableDescription
    do throws(Rejection) { description = try TableDescription.parse(input.bytes) } catch {
      return checkRejection(error)
    }
    checkDescriptionIsReadBack(description)
    let shard = Shard()
    var writer = CommandWriter()
    writer.createTable(description)
    guard let reply = shard.apply(writer.bytes) else { return }
    if case .tableExists = reply { return }
    guard case .tableCreated(let made) = reply else { fatalError("unexpected reply to creating a table: \(reply)") }
    shard.checkInvariants()
    checkIsRemoved(made, shard)
  }

  static func checkDescriptionIsReadBack(_ description: TableDescription) {
    do {
      let again = try decode(description.encoded()) { reader throws(DecodeError) in
        try TableDescription(from: &reader)
      }
      require(again == description, "a description survives a round trip")
      var json: [UInt8] = []
      description.appendJSON(to: &json)
      require(try TableDescription.parse(json) == description, "a description survives a round trip through its JSON")
    } catch { fatalError("cannot decode an encoded description: \(error)") }
  }

  private static func checkIsRemoved(_ description: TableDescription, _ shard: Shard) {
    var writer = CommandWriter()
    writer.dropTable(description.id)
    guard case .tableDropped? = shard.apply(writer.bytes) else { fatalError("cannot drop a created table") }
    writer.removeTable(description.id)
    guard case .tableRemoved? = shard.apply(writer.bytes) else { fatalError("cannot remove a dropped table") }
    shard.checkInvariants()
  }
}
