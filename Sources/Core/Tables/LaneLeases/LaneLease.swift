import FSEncoding
import FSPrimitives

/// Shows that a lane's process is alive, and so keeps the advisory locks of its sessions valid (Docs/Decisions/0116).
///
/// It is a row of `fs_settings`. Standbys and backups do not copy system tables.
///
///     lane_lease_ID → [node, boot, started at, renewed at]
package struct LaneLease: Equatable, Sendable {
  /// One period in which a lane's process keeps renewing.
  package struct Holder: Equatable, Sendable {
    package let node: NodeID
    package let boot: UInt64
    /// On the holder's clock.
    package let startedAt: Instant

    package init(node: NodeID, boot: UInt64, startedAt: Instant) {
      self.node = node
      self.boot = boot
      self.startedAt = startedAt
    }
  }

  /// The timestamp of the command that granted the lease. An expired lease therefore never returns.
  package let id: Timestamp
  package let holder: Holder
  /// When the last renewal was requested, on the holder's clock. Other nodes only compare it for equality.
  package let renewedAt: Instant

  static let settingPrefix = "lane_lease_"

  var settingName: String { Self.settingPrefix + String(id.rawValue) }
  var settingValue: [UInt8] {
    Array("[\(holder.node.rawValue),\(holder.boot),\(holder.startedAt.nanoseconds),\(renewedAt.nanoseconds)]".utf8)
  }
}

extension LaneLease {
  /// Returns nil for any other row of `fs_settings`.
  init?(settingName name: [UInt8], value: [UInt8]) {
    func number(_ digits: ArraySlice<UInt8>) -> UInt64? { UInt64(String(decoding: digits, as: UTF8.self)) }
    let prefix = Self.settingPrefix.utf8
    guard name.starts(with: prefix), let id = number(name.dropFirst(prefix.count)) else { return nil }
    let fields = value.dropFirst().dropLast().split(separator: UInt8(ascii: ",")).compactMap(number)
    precondition(fields.count == 4, "a stored lease has four numbers")
    let holder = Holder(node: NodeID(UInt32(fields[0])), boot: fields[1], startedAt: Instant(nanoseconds: fields[2]))
    self.init(id: Timestamp(id), holder: holder, renewedAt: Instant(nanoseconds: fields[3]))
  }
}

/// A command of the system shard.
///
///     action 1 | node 4 | boot 8 | started at 8 | renewed at 8
package struct LaneLeaseCommand: Equatable, Sendable {
  package enum Action: UInt8, Sendable {
    /// Grants a new lease if the holder has none. A renewal that was overtaken has no effect.
    case renew = 1
    /// Removes the lease, unless it has been renewed again.
    case expire = 2
  }

  let action: Action
  let holder: LaneLease.Holder
  let renewedAt: Instant

  package init(_ action: Action, _ holder: LaneLease.Holder, renewedAt: Instant) {
    self.action = action
    self.holder = holder
    self.renewedAt = renewedAt
  }

  package func encode(into writer: inout ByteWriter) {
    writer.write(action.rawValue)
    writer.write(holder.node.rawValue)
    writer.write(holder.boot)
    writer.write(holder.startedAt.nanoseconds)
    writer.write(renewedAt.nanoseconds)
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    guard let action = Action(rawValue: try reader.read()) else { throw .invalid("an unknown action on a lease") }
    self.action = action
    holder = LaneLease.Holder(
      node: NodeID(try reader.read()), boot: try reader.read(), startedAt: Instant(nanoseconds: try reader.read()))
    renewedAt = Instant(nanoseconds: try reader.read())
  }
}
