import FSPrimitives
import FSSQLPlanner
import FSSQLTypes
import FSTables

// Converts the groups and the leftover rows that shards return to rows of partial aggregates, which `Aggregation` combines.

extension PartialAggregation {
  private var partialColumns: [ColumnID] { ([rows] + partials.flatMap { [$0.count, $0.value] }).compactMap(\.column) }

  /// The number of the table's rows that a batch of partial rows stands for.
  func rowCount(in batch: Batch) -> Int { rows.column.flatMap { batch[$0] }?.reduce(0) { $0 + $1.index } ?? 0 }

  func partialRows(in result: ScanResult, of scan: ShardScan, _ evaluator: Evaluator) throws -> Batch {
    let groups = try evaluator.filter(scan.decoding { try self.groups(in: result, of: scan) }, by: groupConditions)
    var batch = try withKeys(of: groups, evaluator.vectors(columns: partialColumns, groups), evaluator)
    guard result.rowCount > 0 else { return batch }
    let rest = try evaluator.filter(scan.rows(in: result), by: conditions)
    guard rest.count > 0 else { return batch }
    let states = try zip(grouping.aggregates, evaluator.vectors(partials.map(\.argument), rest)).flatMap {
      aggregate, values in
      let counts = values.map { Datum.int($0.isNull ? 0 : 1) }
      return [counts, aggregate.kind == .count ? counts : values]
    }
    batch.append(try withKeys(of: rest, [Array(repeating: .int(1), count: rest.count)] + states, evaluator))
    return batch
  }

  private func withKeys(of source: Batch, _ states: [[Datum]], _ evaluator: Evaluator) throws -> Batch {
    let values = source.count == 0 ? keys.map { _ in [] } : try evaluator.vectors(keys.map(\.value), source)
    return Batch(columns: keys.map(\.column) + partialColumns, vectors: values + states, count: source.count)
  }

  /// Returns the shards' grouping columns and the partial columns.
  private func groups(in result: ScanResult, of scan: ShardScan) throws -> Batch {
    let rows = try result.groups.withUnsafeBytes { bytes in
      var reader = ByteReader(bytes)
      return try (0..<result.groupCount).map { _ in
        var row = try grouping.keys.map { key in
          try reader.readCell().map { try RowCodec.value($0, scan.types[key]) } ?? .null
        }
        let (scales, count) = (
          try reader.readBytes(partials.count), Datum.int(Int64(clamping: try reader.readVarint()))
        )
        row.append(count)
        for position in partials.indices {
          let (coefficient, scale) = (try reader.read(Int128.self), scales[position])
          row +=
            scale == ScanResult.nullScale
            ? [.int(0), .null] : [count, try value(coefficient, scale: scale, of: position)]
        }
        return row
      }
    }
    return Batch(columns: grouping.keys.map { scan.columns[$0] } + partialColumns, rows: rows)
  }

  private func value(_ coefficient: Int128, scale: UInt8, of position: Int) throws -> Datum {
    let (kind, type) = (grouping.aggregates[position].kind, partials[position].argument.type)
    guard kind != .count else { return .int(0) }
    guard type != .numeric, let integer = Int64(exactly: coefficient) else {
      guard type == .numeric || kind == .sum else { throw BinaryReader.invalid }
      return .numeric(Numeric(coefficient, scale: Int(scale)))
    }
    return kind == .sum ? .int(integer) : try withUnsafeBytes(of: integer.littleEndian) { try RowCodec.value($0, type) }
  }
}
