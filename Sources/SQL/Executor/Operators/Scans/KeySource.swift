import FSSQLPlanner
import FSSQLStorage

/// Supplies the keys of a scan that has to read an index to know them. The scan reads each portion before it asks for the next.
protocol KeySource: AnyObject {
  /// Fills the points or the ranges of `keys`, which are empty and may stay so. Returns whether a further portion may follow.
  ///
  /// `layout` is that of the table or the index to which the keys belong.
  func supply(_ keys: ScanKeys, in layout: TableLayout, _ environment: any ExecutionEnvironment) throws -> Bool

  /// Ends a run, also after an error.
  func reset()
}

extension Scan {
  /// Returns nil if the keys follow from the conditions alone.
  func keySource(_ compiler: ExpressionCompiler) throws -> (any KeySource)? {
    if let nearest = access.nearest { return try NearestKeys(self, nearest, compiler) }
    if let ranking = access.ranking { return try RankedKeys(self, ranking, compiler) }
    if access.findsRowKeys { return try SearchedKeys(self, compiler) }
    return SkippingKeys(self)
  }
}
