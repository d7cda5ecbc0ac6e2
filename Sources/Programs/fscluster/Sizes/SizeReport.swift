import FSAdmin
import FSFindings

/// A row of `fs_sizes`: a table or an index, with all its partitions. Sizes are the bytes of the pages in one replica.
struct RelationSize: Codable {
  var database: String
  var schema: String
  /// The table itself, or the one that has the index.
  var table: String
  var name: String
  /// `table`, `materialized view` or `index`.
  var kind: String
  var partitions: Int
  var bytes: UInt64
  /// The bytes that a rebuild would free. Nil if there is no estimate.
  var saving: UInt64?
  /// The statement that rebuilds the relation. Nil unless that saves space.
  var rebuild: String?
  /// The table's name as SQL writes it.
  var qualified: String

  var isIndex: Bool { kind == "index" }
}

/// The result of `fscluster sizes`.
struct SizeReport: Encodable {
  struct Rebuild: Encodable {
    var database: String
    var statement: String
    /// A command for a shell with the same effect, if there is one.
    var command: String?
    var saving: UInt64
  }

  /// The largest table first. Each table is followed by its indexes.
  private(set) var relations: [RelationSize] = []
  /// The largest saving first.
  private(set) var rebuilds: [Rebuild] = []

  /// Each element of `tables` has a table, and then its indexes.
  init(_ tables: [[RelationSize]]) {
    func bytes(of group: [RelationSize]) -> UInt64 { group.reduce(0) { $0 + $1.bytes } }
    for group in tables.sorted(by: { bytes(of: $0) > bytes(of: $1) }) {
      relations += group
      rebuilds += Self.rebuilds(of: group)
    }
    rebuilds.sort { $0.saving > $1.saving }
  }

  /// A table's rebuild includes those of its indexes.
  private static func rebuilds(of group: [RelationSize]) -> [Rebuild] {
    guard let table = group.first, let statement = table.rebuild else {
      return group.compactMap { index in
        index.rebuild.map { Rebuild(database: index.database, statement: $0, command: nil, saving: index.saving ?? 0) }
      }
    }
    let options: [(name: String, value: String?)] =
      table.database == "filestore" ? [] : [(name: "--database", value: table.database)]
    let command = AdvisedCommand("fscluster rewrite", [table.qualified], options: options).description
    let saving: UInt64 = group.reduce(0) { $0 + ($1.saving ?? 0) }
    return [
      Rebuild(
        database: table.database, statement: statement, command: table.kind == "table" ? command : nil, saving: saving)
    ]
  }

  var lines: [String] {
    guard !relations.isEmpty else { return ["No tables."] }
    var rows = [["database", "table or index", "partitions", "size", "after a rebuild"]]
    for relation in relations {
      let saving = min(relation.saving ?? 0, relation.bytes)
      rows.append([
        relation.database, relation.isIndex ? "  \(relation.name)" : "\(relation.schema).\(relation.name)",
        relation.partitions > 0 ? Pretty.count(relation.partitions) : "", Pretty.bytes(relation.bytes),
        saving > 0 ? Pretty.bytes(relation.bytes - saving) : "",
      ])
    }
    let total: UInt64 = relations.reduce(0) { $0 + $1.bytes }
    return Pretty.table(rows, right: [2, 3, 4]) + ["", "Total: \(Pretty.bytes(total)) of pages in each replica."]
      + advice
  }

  private var advice: [String] {
    var lines: [String] = []
    let isComplete = relations.allSatisfy { $0.saving != nil }
    if !isComplete {
      lines.append(
        "Some rebuilds were not estimated. That needs cluster version 4, and the right to maintain the table.")
    }
    guard !rebuilds.isEmpty else { return isComplete ? ["No rebuild would save much."] : lines }
    let total: UInt64 = rebuilds.reduce(0) { $0 + $1.saving }
    lines += ["Rebuilds would save about \(Pretty.bytes(total)):", ""]
    let rows: [[String]] = rebuilds.map { [Pretty.bytes($0.saving), $0.database, $0.command ?? $0.statement + ";"] }
    return lines + Pretty.table([["saving", "database", "command"]] + rows, right: [0])
  }
}
