import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// What all publications of one consumer together send of one table, in one version of the catalog.
///
/// A change is sent if any publication has its event. The publications that present the table as the highest ancestor decide the
/// rest: a row must pass the filter of one of them, and their column lists must agree.
final class PublishedTable {
  /// The table under whose name the rows are sent. All positions and rows below are in terms of its columns.
  let shown: TableDescriptor
  let identity: ReplicaIdentity
  /// The columns that are sent, in ascending order.
  let positions: [Int]
  /// For each column, whether it belongs to the replica identity.
  let isKey: [Bool]
  /// Whether the columns that are sent include a whole replica identity.
  let hasKey: Bool
  private let events: [TriggerEvent]
  private let filters: [(events: [TriggerEvent], predicate: RowPredicate?)]
  /// For a partition that is shown as its ancestor, the position there of each column.
  private let sourcePositions: [Int]?

  /// Returns nil if no publication includes the table. Throws 0A000 if the column lists differ.
  init?(
    _ table: TableDescriptor, by publications: [Publication], in catalog: CatalogSnapshot, _ statement: StatementContext
  ) throws {
    var routes: [(events: [TriggerEvent], route: Publication.Route)] = []
    for publication in publications where publication.canPresent(table, in: catalog.stored) {
      if let route = publication.route(of: table, in: catalog.stored) { routes.append((publication.events, route)) }
    }
    guard let top = routes.max(by: { $0.route.height < $1.route.height })?.route else { return nil }
    let shown = top.table
    let positions = Self.positions(on: top)
    let binder = Binder(statement, names: NameResolver(catalog, database: statement.database.name, searchPath: []))
    var filters: [(events: [TriggerEvent], predicate: RowPredicate?)] = []
    for (events, route) in routes where route.height == top.height {
      guard Self.positions(on: route) == positions else {
        throw SQLError(.featureNotSupported, "the publications have different column lists for table \"\(shown.name)\"")
      }
      let predicate = try route.membership?.filter.map { (filter: StoredExpression) -> RowPredicate in
        let ids = binder.scope(for: shown).columns
        let condition = try binder.condition(filter.following(statement.patternVersion), in: shown, columns: ids)
        return try RowPredicate(condition, columns: ids, statement)
      }
      filters.append((events, predicate))
    }
    let identity = ReplicaIdentity(of: shown)
    let key = Set(identity.columns)
    self.shown = shown
    self.identity = identity
    self.positions = positions
    self.filters = filters
    isKey = shown.columns.map { key.contains($0.id) }
    hasKey = !key.isEmpty && key.isSubset(of: positions.map { shown.columns[$0].id })
    events = routes.flatMap { $0.events }
    sourcePositions = try top.height == 0 ? nil : table.positions(ofColumnsOf: shown)
  }

  private static func positions(on route: Publication.Route) -> [Int] {
    let columns = route.table.columns
    let listed: Set<UInt16>? = route.membership?.columns.map { Set($0) }
    return columns.indices.filter { columns[$0].generation == nil && listed?.contains(columns[$0].id) != false }
  }

  func publishes(_ event: TriggerEvent) -> Bool { events.contains(event) }

  /// Converts a row of the changed table to one of `shown`. Returns nil if the filters for the event exclude it.
  func visible(_ source: [Datum]?, for event: TriggerEvent, _ statement: StatementContext) throws -> [Datum]? {
    guard let source else { return nil }
    let row: [Datum] = sourcePositions?.map { source[$0] } ?? source
    var isFiltered = false
    for filter in filters where filter.events.contains(event) {
      if try filter.predicate?.holds(for: row, statement) != false { return row }
      isFiltered = true
    }
    return isFiltered ? nil : row
  }
}
