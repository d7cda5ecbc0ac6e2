import FSEncoding

/// How much of a hard limit is in use, as a count or in bytes.
package struct LimitUsage {
  package let json: [UInt8]

  package init(_ limit: String, _ used: Int, of max: Int) { self.init(limit, used, of: max, role: nil) }

  fileprivate init(_ limit: String, _ used: Int, of max: Int, role: String?) {
    var json = JSONObjectWriter()
    json.add("limit", limit)
    json.add("used", UInt64(clamping: used))
    json.add("max", UInt64(clamping: max))
    if let role { json.add("role", role) }
    self.json = json.finish()
  }
}

extension FairPool {
  /// The use of the whole pool, followed by `shareUsage`.
  package var usage: [LimitUsage] { [LimitUsage(limit.name, count, of: limit.shared)] + shareUsage }

  /// What `largestAtShare` holds, if there is such a claimant.
  package var shareUsage: [LimitUsage] {
    guard let claimant = largestAtShare else { return [] }
    return [LimitUsage(limit.name, held(by: claimant), of: limit.shared, role: claimant.name.text)]
  }
}
