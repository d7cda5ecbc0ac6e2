import FSAdmin
import FSEncoding
import FSSchema
import FileStoreClient

/// Reads the change feed of a backup's subscription.
final class BackupFeed {
  enum Event {
    case row(BackupRecord, at: UInt64)
    case schema(Manifest.SchemaChange)
    case checkpoint(BackupPoint)
  }

  private let stream: ChangeStream

  init(_ cluster: Cluster, subscription: String, after: UInt64, follows: Bool) throws {
    var options = ChangeStream.Options()
    options.showsStorage = true
    (options.subscription, options.after, options.follows) = (subscription, after, follows)
    options.timeoutMilliseconds = Cluster.backupTimeoutMilliseconds
    do throws(FileStoreError) { stream = try ChangeStream(cluster.client.configuration, options) } catch {
      throw Self.error(error)
    }
  }

  /// Passes the events that have arrived to `body`, after a short wait. Returns false at the end of the feed.
  ///
  /// A row is valid only during the call.
  func poll(_ body: (Event) throws -> Void) throws -> Bool {
    let lines: [ChangeStream.Line]?
    do throws(FileStoreError) { lines = try stream.next() } catch { throw Self.error(error) }
    for line in lines ?? [] {
      try line.json.withUnsafeBytes { json in
        guard let event = Self.event(JSONPart(json), of: line) else {
          throw CommandError.failed(
            "cannot parse a line of the change feed", next: "The server may be running a different version.")
        }
        try body(event)
      }
    }
    return lines != nil
  }

  private static func event(_ json: JSONPart, of line: ChangeStream.Line) -> Event? {
    let members = json.members
    func member(_ name: String) -> JSONPart? { members.first { $0.name == name }?.value }
    guard let time = member("time")?.withContent({ try? DateTime.parse($0) }) else { return nil }
    let point = BackupPoint(timestamp: line.timestamp, time: time.microseconds)
    if line.isCheckpoint { return .checkpoint(point) }
    guard let table = member("table") else { return nil }
    if let key = member("key"), let row = member("after") {
      let change = BackupRecord.Change(table: table.text, at: point)
      return .row(
        .init(key: key.text, row: row.isNull ? row.text.part(0, 0) : row.text, change: change), at: line.timestamp)
    }
    guard let name = table.string, let description = member("description") else { return nil }
    switch member("schema")?.string {
    case "create":
      return .schema(.init(table: name, description: String(decoding: description.text, as: UTF8.self), at: point))
    case "drop": return .schema(.init(table: name, at: point))
    default: return nil
    }
  }

  private static func error(_ error: FileStoreError) -> any Error {
    guard let problem = error.problem else {
      return CommandError.failed(
        "cannot read the changes: \(error)", next: "Check the cluster with `fscluster status`.")
    }
    guard ["cursor-too-old", "subscription-not-found"].contains(problem.code) else { return Cluster.error(problem) }
    return BackupError.changesNotRetained(detail: problem.code)
  }
}
