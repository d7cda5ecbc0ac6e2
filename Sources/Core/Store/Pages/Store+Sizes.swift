extension Store {
  /// The size of a page, and of each superblock, in bytes.
  package static let pageBytes = Page.byteCount
}
