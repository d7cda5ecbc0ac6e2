import FSSQLTypes

/// The owner of a `RowSorter`. A sorter serves many statements, and finds the current one here.
package protocol SortContext: AnyObject {
  var storageEnvironment: any StorageEnvironment { get }

  /// Whether a batch of this size should be typed.
  func usesKernels(rows: Int) -> Bool
  /// Returns the reservation in `place`, and creates it there if there is none.
  func reservation(_ place: inout MemoryReservation?) -> MemoryReservation
}
