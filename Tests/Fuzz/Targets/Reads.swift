import FSPrimitives

@testable import FSEncoding
@testable import FSSchema
@testable import FSTables

extension FuzzTarget {
  /// Reads: a line `scan TABLE` and a query, a line `lookup` and JSON, or a line `bytes` and an encoded read as a
  /// leader receives it.
  static let read = FuzzTarget(
    "read", memory: MemoryBound(base: 4 << 20, perInputByte: 1024), seeds: { readSeeds() }
  ) { input in
    var input = input
    let words = input.line().words(2)
    let shard = Shard()
    switch text(words.first ?? []) {
    case "lookup": lookup(input.rest(), shard)
    case "bytes": checkRead(input.rest(), shard)
    default:
      guard words.count == 2, let table = shard.table(words[1]) else { return }
      Scan(input.rest(), table).check(shard)
    }
  }

  private static func lookup(_ json: [UInt8], _ shard: Shard) {
    var reads = ReadWriter()
    do throws(Rejection) {
      try json.withBytes { raw throws(Rejection) in try reads.lookup(json: raw, catalog: shard.machine.catalog) }
    } catch { return checkRejection(error) }
    let (outcome, output) = shard.read(reads.bytes)
    guard case .rows = outcome else { fatalError("unexpected reply to a lookup: \(outcome)") }
    checkJSON(output)
  }

  /// Checks that an arbitrary read either succeeds or is rejected without any JSON output.
  private static func checkRead(_ request: [UInt8], _ shard: Shard) {
    let (outcome, json) = shard.read(request)
    require(outcome.isSuccess || json.isEmpty, "a rejected read prints nothing")
  }

  private static func readSeeds() -> [[UInt8]] {
    let shard = Shard()
    guard let table = shard.table(utf8("all")) else { return [] }
    var reads = ReadWriter()
    var seeds: [[UInt8]] = []
    do throws(Rejection) {
      try utf8("a,1").withBytes { path throws(Rejection) in try reads.get(table, path: path) }
      seeds.append(reads.bytes)
      try reads.scan(table, ScanParameters())
      seeds.append(reads.bytes)
      try utf8(#"{"table":"pairs","keys":["k1","x"],"columns":["v"]}"#).withBytes { raw throws(Rejection) in
        try reads.lookup(json: raw, catalog: shard.machine.catalog)
      }
      seeds.append(reads.bytes)
    } catch { fatalError("a seed was rejected: \(error)") }
    return seeds.map { utf8("bytes\n") + $0 }
  }
}

/// A scan, built from its query. `sealed=HEX` denotes a cursor with a valid checksum.
private struct Scan {
  let table: Table
  private var parameters: [String: [UInt8]] = [:]

  init(_ query: [UInt8], _ table: Table) {
    self.table = table
    for pair in query.split(separator: UInt8(ascii: "&")) {
      let parts = pair.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
      parameters[text(parts[0])] = parts.count > 1 ? Array(parts[1]) : []
    }
    if let hex = parameters["sealed"] { parameters["cursor"] = Scan.cursor(hex) }
  }

  private static func cursor(_ hex: [UInt8]) -> [UInt8] {
    var writer = ByteWriter()
    for i in stride(from: 0, to: hex.count - 1, by: 2) {
      writer.write((Hex.value(hex[i]) ?? 0) << 4 | (Hex.value(hex[i + 1]) ?? 0))
    }
    writer.write(crc32c(writer.bytes))
    var text: [UInt8] = []
    writer.bytes.withBytes { Base64.url.append($0, to: &text) }
    return text
  }

  /// Checks that a paginated scan and a reverse scan return the same rows as a single page.
  func check(_ shard: Shard) {
    guard let paged = rows(shard, parameters) else { return }
    var whole = parameters
    whole["limit"] = nil
    require(rows(shard, whole) == paged, "the pages add up to the whole scan")
    guard parameters["cursor"] == nil else { return }
    whole["order"] = utf8(parameters["order"] == utf8("desc") ? "asc" : "desc")
    require(rows(shard, whole)?.reversed() == paged, "a scan in the other order is the same, reversed")
  }

  /// Returns the lines of all pages, or nil if the scan is rejected.
  private func rows(_ shard: Shard, _ parameters: [String: [UInt8]]) -> [[UInt8]]? {
    var lines: [[UInt8]] = []
    var values = parameters
    while true {
      var reads = ReadWriter()
      do throws(Rejection) { try write(&reads, values) } catch {
        checkRejection(error)
        require(lines.isEmpty, "a cursor returned by a scan is accepted")
        return nil
      }
      let (outcome, json) = shard.read(reads.bytes)
      guard case .rows(let cursor) = outcome else {
        fatalError("unexpected reply to a scan: \(outcome)")
      }
      lines += json.split(separator: 10).map { Array($0) }
      require(lines.count <= 100, "no row is returned twice")
      guard let cursor else { return lines }
      values["cursor"] = cursor
    }
  }

  private func write(_ reads: inout ReadWriter, _ values: [String: [UInt8]]) throws(Rejection) {
    let names = ["start", "end", "prefix", "limit", "order", "columns", "cursor"]
    var joined: [UInt8] = []
    var places: [Range<Int>?] = []
    for name in names {
      places.append(values[name].map { joined.count..<joined.count + $0.count })
      joined += values[name] ?? []
    }
    try joined.withBytes { raw throws(Rejection) in
      let parts = places.map { place in place.map { UnsafeRawBufferPointer(rebasing: raw[$0]) } }
      var scan = ScanParameters()
      (scan.start, scan.end, scan.prefix, scan.limit) = (parts[0], parts[1], parts[2], parts[3])
      (scan.order, scan.columns, scan.cursor, scan.asLines) = (parts[4], parts[5], parts[6], true)
      try reads.scan(table, scan)
    }
  }
}
