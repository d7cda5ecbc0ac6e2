import FSEncoding
import FSSchema

/// What `fscluster` has reported about one kind of work on the backups of one destination (Docs/Decisions/0315).
///
/// It exists only while the destination's bookmark does. It is the row `backup_KIND_BOOKMARK` of `fs_settings`:
///
///     {"bookmark":"backup-…","kind":"verification","time":1799161200000000,"failure":null,"destination":"s3://bucket/shop"}
package struct BackupResult: Equatable, Sendable {
  package enum Kind: UInt8, CaseIterable, Sendable {
    case backup = 1
    case verification = 2
    case rehearsal = 3

    package var name: String {
      switch self {
      case .backup: "backup"
      case .verification: "verification"
      case .rehearsal: "rehearsal"
      }
    }

    package init?(name: String) {
      guard let kind = Self.allCases.first(where: { $0.name == name }) else { return nil }
      self = kind
    }
  }

  /// The outcome of one run.
  package enum Outcome: Equatable, Sendable {
    /// The latest point that the run has covered, in microseconds since 1970.
    case succeeded(through: UInt64)
    case failed(String)
  }

  package static let failureBytesMax = 400
  package static let destinationBytesMax = 400
  private static let settingPrefix = "backup_"

  package let bookmark: String
  package let kind: Kind
  /// The point of the last run that has succeeded, in microseconds since 1970.
  package var time: UInt64?
  /// Nil unless the last run has failed.
  package var failure: String?
  /// Where the backups are, for people to read. It is from the last run that has named it.
  package var destination: String?

  /// An empty `destination` leaves the recorded one unchanged.
  mutating func apply(_ outcome: Outcome, destination: String) {
    if !destination.isEmpty { self.destination = destination }
    switch outcome {
    case .succeeded(let through):
      time = through
      failure = nil
    case .failed(let reason): failure = reason
    }
  }

  var key: [Value] { [.string("\(Self.settingPrefix)\(kind.name)_\(bookmark)")] }

  package var json: [UInt8] {
    var json = JSONObjectWriter()
    json.add("bookmark", bookmark)
    json.add("kind", kind.name)
    if let time { json.add("time", time) }
    json.add("failure", failure)
    if let destination { json.add("destination", destination) }
    return json.finish()
  }
}

extension BackupResult {
  /// Returns nil for any other row of `fs_settings`.
  init?(settingName name: [UInt8], value: [UInt8]) {
    guard name.starts(with: Self.settingPrefix.utf8),
      case .object(let members)? = value.withUnsafeBytes({ try? JSONValue(parsing: $0) })
    else { return nil }
    func text(_ name: String) -> String? {
      switch members.first(where: { $0.name == name })?.value {
      case .string(let text)?: text
      case .number(let digits)?: String(decoding: digits, as: UTF8.self)
      default: nil
      }
    }
    guard let bookmark = text("bookmark"), let kind = text("kind").flatMap(Kind.init(name:)) else { return nil }
    self.init(
      bookmark: bookmark, kind: kind, time: text("time").flatMap { UInt64($0) }, failure: text("failure"),
      destination: text("destination"))
  }
}

extension BackupResult.Outcome {
  ///     1 | time 8        2 | sized failure
  func encode(into writer: inout ByteWriter) {
    switch self {
    case .succeeded(let time):
      writer.write(UInt8(1))
      writer.write(time)
    case .failed(let reason):
      writer.write(UInt8(2))
      writer.writeSized(reason)
    }
  }

  init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.read(UInt8.self) {
    case 1: self = .succeeded(through: try reader.read())
    case 2: self = .failed(try reader.readText(limit: BackupResult.failureBytesMax))
    default: throw .invalid("an unknown outcome of a backup")
    }
  }
}

extension Catalog {
  package func backupResults(of bookmark: String) -> [BackupResult] {
    backupResults.filter { Name($0.bookmark) == Name(bookmark) }
  }
}
