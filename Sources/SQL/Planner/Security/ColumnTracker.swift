import FSSQLCatalog
import FSSQLTypes

/// Finds the columns on which a statement needs privileges (Docs/Decisions/0149).
///
/// Each mention of a relation tags the values that it puts into the scope. When a name or `*` resolves to a tagged value, that
/// column counts as selected. Constraints, indexes and policies get untagged values, and so need no privilege.
struct ColumnTracker {
  struct Tag {
    fileprivate let mention: Int32
    fileprivate let column: UInt16

    /// No column has the id 0, so a system column needs the privilege on the whole relation.
    var forSystemColumn: Tag { Tag(mention: mention, column: 0) }
  }

  /// One of the relations of a `ModificationTarget`.
  private struct Level {
    let used: UsedColumns
    /// The id of each column that is not computed, and its position in the base.
    let columns: [(id: UInt16, position: Int)]
  }

  private var mentions: [UsedColumns] = []
  /// The levels of the targets, each with the key column of its base's scan.
  private var levels: [(base: ColumnID, level: Level)] = []

  /// Tags a source that has exactly the columns of a relation. `used` grows as names are resolved.
  mutating func track(_ source: inout BoundSource, of relation: Relation, in used: UsedColumns) {
    let columns = relation.columns
    // This reference would make the changes copy the array.
    source.ranges[0].columns = []
    for position in 0..<min(source.visible.count, columns.count) {
      source.visible[position].value.access = Tag(mention: Int32(mentions.count), column: columns[position].id)
    }
    source.ranges[0].columns = source.visible
    mentions.append(used)
  }

  /// Returns a target in which the last relation is tracked.
  mutating func tracking(_ original: ModificationTarget) -> ModificationTarget {
    guard let relation = original.relations.last else { preconditionFailure("a target has a relation") }
    var columns: [(id: UInt16, position: Int)] = []
    for (index, column) in relation.columns.enumerated() {
      let position: Int? = original.isThroughView ? original.position(of: original.source.visible[index]) : index
      if let position { columns.append((column.id, position)) }
    }
    let level = Level(used: UsedColumns(), columns: columns)
    var target = original
    track(&target.source, of: relation, in: level.used)
    target.usedColumns.append(level.used)
    levels.append((target.scan.keyColumn, level))
    return target
  }

  /// Notes that the statement reads a value.
  func note(_ value: Expression) {
    if let tag = value.access { mentions[Int(tag.mention)].selected.insert(tag.column) }
  }

  /// Notes that the statement reads some columns, and returns them.
  func noting(_ outputs: [Output]) -> [Output] {
    for output in outputs { note(output.value) }
    return outputs
  }

  /// Notes a use of some columns of a target's base, and so of the columns of the views above that show them.
  func note(_ use: ReferenceWritableKeyPath<UsedColumns, Set<UInt16>>, at positions: Set<Int>, of base: Scan) {
    for (key, level) in levels where key == base.keyColumn {
      level.used[keyPath: use].formUnion(level.columns.filter { positions.contains($0.position) }.map { $0.id })
    }
  }
}
