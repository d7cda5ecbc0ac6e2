import FSPrimitives
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Adds `HiddenColumns.version` to the rows of a scan. Scans carry no versions, so it reads each batch again by its keys, at the same
/// snapshot.
final class RowVersionOperator: UnaryOperator {
  private let keys: Vector
  private let versions: Vector

  init(_ input: Operator, _ hidden: HiddenColumns) {
    let added = VectorSet([hidden.version])
    keys = input.output.vector(of: hidden.key)
    versions = added.vector(of: hidden.version)
    super.init(input, passingOn: input.output.beside(added))
  }

  override func produce(wanted: Int) throws -> Int? {
    guard let count = try input.next(wanted) else { return nil }
    versions.removeAll()
    for found in try context.environment.storage.versions(of: (0..<count).map { keys[$0].bytes }, .snapshot) {
      versions.append(found.version.datum)
    }
    return count
  }

  override func release() {
    super.release()
    versions.reset()
  }

  /// Brings a vector of `HiddenColumns.version` up to date for rows that have been locked, and returns those whose version has
  /// changed. A commit changes the version even if it leaves the same values. The result is never iterated.
  ///
  /// A row is left alone unless it is the latest one, because FOR KEY SHARE can keep an earlier one.
  static func renew(
    _ versions: Vector, of locked: [(row: Int, key: [UInt8], stored: [UInt8])], _ storage: StorageTransaction
  ) throws
    -> Set<Int>
  {
    #if PLANTED_BUGS
      if PlantedBug.xminNotRechecked.isPlanted { return [] }
    #endif
    var renewed: Set<Int> = []
    for (entry, latest) in zip(locked, try storage.versions(of: locked.map { $0.key }, .latest)) {
      guard latest.row == entry.stored, RowVersion(versions[entry.row]) != latest.version else { continue }
      versions[entry.row] = latest.version.datum
      renewed.insert(entry.row)
    }
    return renewed
  }
}
