import FSEncoding
import FSPrimitives
import FSSchema
import FSSealing

/// The state of one lane's data keys. Each lane has its own.
struct KeyStatus: Sendable {
  /// The active key and the time of its creation, in seconds since 1970. Nil if new data is not encrypted.
  let key: (id: UInt32, created: UInt64)?
  let oldKeys: UInt64
  let hasPlaintext: Bool
  let percent: UInt64
  /// Both are nil unless data is being re-encrypted.
  let stage: String?
  let obstacle: String?

  /// Returns the body of `GET /v1/encryption`. It has lane 0's key, and the progress of the slowest lane.
  static func json(of lanes: [KeyStatus], on node: NodeID) -> [UInt8] {
    let slowest = lanes.min { $0.percent < $1.percent } ?? lanes[0]
    var json = JSONObjectWriter()
    json.add("node", node.description)
    json.add("enabled", json: Array("\(lanes[0].key != nil)".utf8))
    json.add("key", lanes[0].key.map { keyName($0.id) })
    json.add("key_created", lanes.compactMap(\.key?.created).min().map(text))
    json.add("old_keys", lanes.map(\.oldKeys).max() ?? 0)
    json.add("has_plaintext", json: Array("\(lanes.contains(where: \.hasPlaintext))".utf8))
    json.add("progress", json: Array("\(Double(slowest.percent) / 100)".utf8))
    json.add("stage", slowest.stage ?? lanes.compactMap(\.stage).first)
    json.add("waiting_for", lanes.compactMap(\.obstacle).first)
    return json.finish()
  }

  private static func text(seconds: UInt64) -> String {
    var bytes: [UInt8] = []
    let latest = UInt64(DateTime.latest.microseconds / 1_000_000)
    DateTime(microseconds: Int64(min(seconds, latest)) * 1_000_000).appendText(to: &bytes)
    return String(decoding: bytes, as: UTF8.self)
  }
}
