// The names of release 1.1, which called a bookmark a subscription.

extension FileStore {
  @available(*, deprecated, renamed: "Bookmark")
  public typealias Subscription = Bookmark

  @available(*, deprecated, renamed: "changes(bookmark:from:)")
  public func changes(subscription: String, from start: ChangeStart = .default) -> ChangeFeed {
    changes(bookmark: subscription, from: start)
  }

  @available(*, deprecated, renamed: "createBookmark(_:table:)")
  @discardableResult
  public func createSubscription(_ name: String, table: String? = nil) async throws(FileStoreError) -> Bookmark {
    try await createBookmark(name, table: table)
  }

  @available(*, deprecated, renamed: "bookmarks()")
  public func subscriptions() async throws(FileStoreError) -> [Bookmark] { try await bookmarks() }

  @available(*, deprecated, renamed: "acknowledge(_:bookmark:)")
  public func acknowledge(_ checkpoint: UInt64, subscription: String) async throws(FileStoreError) {
    try await acknowledge(checkpoint, bookmark: subscription)
  }

  @available(*, deprecated, renamed: "dropBookmark(_:)")
  public func dropSubscription(_ name: String) async throws(FileStoreError) { try await dropBookmark(name) }
}
