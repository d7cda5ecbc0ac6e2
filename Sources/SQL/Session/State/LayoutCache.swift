import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes
import FSSchema

/// The layouts of the tables that a lane has used recently, so that the first execution of a plan need not build them again.
///
/// A layout is immutable, and depends only on the descriptor and the stored table. It is reused only for the very same two objects,
/// so nothing has to invalidate it. Each OID has one slot, which the next table with that slot takes over.
final class LayoutCache: Sendable {
  private static let slotCount = 61
  private let slots = SessionMutex([TableLayout?](repeating: nil, count: slotCount))

  /// Returns the layout of a table's rows.
  func layout(of table: TableDescriptor, in stored: Table) -> TableLayout {
    let slot = Int(table.oid) % Self.slotCount
    if let known = slots.withLock({ $0[slot] }), known.stored === stored, known.table.isCopy(of: table) { return known }
    let layout = TableLayout(table, index: table.primaryKey, in: stored)
    _ = slots.withLock { exchange(&$0[slot], with: layout) }
    return layout
  }
}
