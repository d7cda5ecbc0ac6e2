import FSSQLCatalog

/// The layout of a table or an index, as a compiled plan keeps it from one execution to the next.
///
/// A plan names a table's storage, and the node's directory says which stored table has that name. The directory can change while
/// the plan stays valid, so the layout is looked up again whenever it has.
@usableFromInline package struct ResolvedLayout {
  private let table: TableDescriptor
  private let index: IndexDescriptor?
  @usableFromInline var known: (layout: TableLayout, generation: UInt64)?

  package init(_ table: TableDescriptor, index: IndexDescriptor?) {
    self.table = table
    self.index = index
  }

  /// The result of the last `resolve`. A call from another module would copy the whole value.
  @inlinable package var layout: TableLayout {
    guard let known else { preconditionFailure("a layout is resolved before it is used") }
    return known.layout
  }

  /// Returns the layout for the current directory. Throws as `StorageEnvironment.layout(of:index:)` does.
  @discardableResult package mutating func resolve(_ environment: any StorageEnvironment) throws -> TableLayout {
    try resolve(environment, generation: environment.directoryGeneration)
  }

  /// Like the other `resolve`, for a caller that resolves several layouts. The lookup can load a newer directory than that of
  /// `generation`. The next execution then repeats it, which is harmless.
  @discardableResult package mutating func resolve(_ environment: any StorageEnvironment, generation: UInt64) throws
    -> TableLayout
  {
    if let known, known.generation == generation { return known.layout }
    let layout = try environment.layout(of: table, index: index)
    known = (layout, generation)
    return layout
  }
}
