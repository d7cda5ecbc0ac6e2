import FSSQLTypes

/// An insertion, an update or a deletion.
package struct ChangedRow {
  /// The locked row that is replaced.
  package var old: Optional<(key: [UInt8], values: [Datum])>
  package var new: Optional<[Datum]>
  /// Must be set if the old row has large values.
  package var largeValues: ReplacedValues?
  /// Set if some columns are null in both rows only because they have not been decoded.
  package var carried: CarriedFields?

  package init(old: (key: [UInt8], values: [Datum])? = nil, new: [Datum]? = nil) {
    // These properties have no implicit nil. Replacing it would copy the whole result.
    self.old = old
    self.new = new
  }
}
