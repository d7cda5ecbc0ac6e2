// Routes requests in a table with several shards. A request that cannot be parsed goes to the first shard, whose leader
// reports the error.

import FSEncoding
import FSPrimitives
import FSSchema

extension BatchReader {
  /// Returns nil if the batch is empty, or its start is malformed.
  package static func firstOperation(in json: UnsafeRawBufferPointer) -> BatchRequest? {
    var scanner = JSONScanner(json)
    var reader = BatchReader()
    guard (try? reader.open(&scanner)) != nil else { return nil }
    return try? reader.next(&scanner)
  }
}

extension LookupRequest {
  /// Returns a part of the body from which the request was parsed.
  package func firstKey(in json: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer? {
    elements(json, keys, countMax: 1)?.first
  }
}

// Each function returns nil if the request or its key is not valid for the table.
extension KeyPlace {
  /// Returns the position of a key that is given as a path.
  package static func of(path: [UInt8], in table: Table) -> KeyPlace? {
    var key: [UInt8] = []
    return path.withBytes { try? table.appendKey(path: $0, to: &key) }.map { .at(key) }
  }

  /// Returns the position of the batch's first key.
  package static func of(batch json: UnsafeRawBufferPointer, in table: Table) -> KeyPlace? {
    guard let first = BatchReader.firstOperation(in: json) else { return nil }
    return of(json: json.part(first.key.lowerBound, first.key.count), in: table)
  }

  /// Returns the position of the lookup's first key.
  package static func of(lookup json: UnsafeRawBufferPointer, in table: Table) -> KeyPlace? {
    (try? LookupRequest(json)).flatMap { $0.firstKey(in: json) }.flatMap {
      of(json: $0, in: table)
    }
  }

  /// Returns the position at which a scan starts.
  package static func of(scan parameters: ScanParameters, in table: Table) -> KeyPlace? {
    (try? KeyRange(table, parameters))?.beginning
  }

  /// Returns the position at which a typed read starts.
  package static func of(read: TypedRead, in table: Table) -> KeyPlace? {
    switch read.target {
    case .row(let key): .at(key)
    case .rows(let keys): keys.first.map { .at($0) }
    case .page(let scan): (try? KeyRange(table, scan))?.beginning
    }
  }

  fileprivate static func of(json: UnsafeRawBufferPointer, in table: Table) -> KeyPlace? {
    var key: [UInt8] = []
    return (try? table.appendKey(json: json, to: &key)).map { .at(key) }
  }
}

extension KeyRange {
  private var tablePrefix: ArraySlice<UInt8> { lower.prefix(StateKey.rowPrefixBytes) }

  var beginning: KeyPlace {
    guard isDescending else { return .at(Array(lower.dropFirst(StateKey.rowPrefixBytes))) }
    return .before(
      upper.starts(with: tablePrefix) ? Array(upper.dropFirst(StateKey.rowPrefixBytes)) : nil)
  }

  /// Divides a range that starts in `span` into the part within the span and the part beyond it.
  func divided(by span: ShardSpan) -> (here: KeyRange, beyond: KeyRange?) {
    let key = isDescending ? span.start : span.end
    guard !key.isEmpty, case let bound = Array(tablePrefix) + key, lower.lexicographicallyPrecedes(bound),
      bound.lexicographicallyPrecedes(upper)
    else { return (self, nil) }
    var (low, high) = (self, self)
    (low.upper, high.lower) = (bound, bound)
    return isDescending ? (high, low) : (low, high)
  }
}

extension Catalog {
  /// Divides a range at the boundaries of its table's shards, in scan order. The last of at most `countMax` parts has the rest.
  package func divide(_ range: KeyRange, countMax: Int) -> [KeyRange] {
    var (parts, rest, table) = ([KeyRange](), range, StateKey.table(of: range.lower))
    while parts.count + 1 < countMax, isSplit(table), let span = shard(shard(of: table, rest.beginning))?.span,
      case (let here, let beyond?) = rest.divided(by: span)
    {
      parts.append(here)
      rest = beyond
    }
    return parts + [rest]
  }
}

/// A lookup divided into one request per shard.
package struct ScatteredLookup {
  /// The request text before the first key. `bodies` holds each shard's keys.
  private let head: [UInt8]
  private var bodies: [[UInt8]] = []
  /// For each key, the index of the part that contains it.
  private var parts: [Int] = []

  /// Returns nil if all keys are in one shard or the request cannot be parsed.
  package init?(_ json: UnsafeRawBufferPointer, of table: Table, _ catalog: Catalog) {
    var writer = ReadWriter()
    guard (try? writer.lookup(json: json, catalog: catalog)) != nil, let request = try? LookupRequest(json),
      let keys = elements(json, request.keys, countMax: .max)
    else { return nil }
    // The head is repeated for each shard, so it is written again without the white space that the request may have.
    var members = [JSONValue.Member(name: "table", value: .string(request.table))]
    if let columns = request.columns {
      members.append(.init(name: "columns", value: .array(columns.map { .string($0) })))
    }
    head = Array(JSONValue.object(members).bytes.dropLast()) + Array(#","keys":["#.utf8)
    var numbers: [ShardID: Int] = [:]
    for key in keys {
      guard let shard = KeyPlace.of(json: key, in: table).map({ catalog.shard(of: table.id, $0) }) else { return nil }
      let part = numbers[shard] ?? bodies.count
      numbers[shard] = part
      if part == bodies.count { bodies.append([]) } else { bodies[part] += ",".utf8 }
      bodies[part] += key
      parts.append(part)
    }
    guard bodies.count > 1 else { return nil }
  }

  package var count: Int { bodies.count }

  package func body(_ part: Int) -> [UInt8] { head + bodies[part] + Array("]}".utf8) }

  /// Merges the responses to the parts, with the rows in request order. Returns nil if a response is malformed.
  package func gathered(_ responses: [[UInt8]]) -> [UInt8]? {
    let head = Array(#"{"rows":"#.utf8)
    var rows = responses.map { response in
      response.withBytes {
        (elements($0, min(head.count, $0.count)..<$0.count, countMax: .max) ?? []).map { Array($0) }[...]
      }
    }
    let ordered = parts.compactMap { rows[$0].popFirst() }
    return ordered.count == parts.count ? head + "[".utf8 + ordered.joined(separator: ",".utf8) + "]}".utf8 : nil
  }
}

/// A typed read of several rows, divided into one read per shard.
package struct ScatteredRead {
  package private(set) var reads: [TypedRead] = []
  /// For each key, the index of the read that contains it.
  private var parts: [Int] = []

  /// Returns nil if the read is not a lookup, or all its keys are in one shard.
  package init?(_ read: TypedRead, of table: Table, _ catalog: Catalog) {
    guard case .rows(let keys) = read.target else { return nil }
    var (numbers, groups) = ([ShardID: Int](), [[[UInt8]]]())
    for key in keys {
      let shard = catalog.shard(of: table.id, .at(key))
      let part = numbers[shard] ?? groups.count
      numbers[shard] = part
      if part == groups.count { groups.append([]) }
      groups[part].append(key)
      parts.append(part)
    }
    guard groups.count > 1 else { return nil }
    reads = groups.map { TypedRead(read.table, columns: read.columns, .rows($0)) }
  }

  /// Merges the responses to the parts, with the rows in request order. Returns nil if a response is malformed.
  package func gathered(_ responses: [[UInt8]]) -> [UInt8]? {
    var rows = responses.map { response in
      response.withBytes { (ResultFormat.rows(in: $0) ?? []).map { Array($0) }[...] }
    }
    let ordered = parts.compactMap { rows[$0].popFirst() }
    return ordered.count == parts.count ? Array(ordered.joined()) : nil
  }
}

/// Returns up to `countMax` elements of the array at the start of `part`.
private func elements(_ json: UnsafeRawBufferPointer, _ part: Range<Int>, countMax: Int) -> [UnsafeRawBufferPointer]? {
  var scanner = JSONScanner(json, from: part.lowerBound, count: part.count)
  var (found, first) = ([UnsafeRawBufferPointer](), true)
  guard scanner.take(UInt8(ascii: "[")) else { return nil }
  do throws(JSONError) {
    while found.count < countMax, try scanner.another(first: &first, close: UInt8(ascii: "]")) {
      let range = try scanner.skipValue()
      found.append(json.part(range.lowerBound, range.count))
    }
  } catch { return nil }
  return found
}
