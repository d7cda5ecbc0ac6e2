// The store's errors: a page is not in memory, a page is damaged, a file cannot be opened, or a limit is reached.

/// A page is not in memory. Load it (`pageRead(for:)`, `pageLoaded`) and retry the operation.
///
/// A long scan, or a read of old row versions, can also throw `yield`, which names no page.
package struct PageMissing: Error, Hashable, Sendable {
  /// The parent's pointer to the page.
  package let pointer: PagePointer
  package let kind: PageKind
  /// The page's level in its tree; 0 for leaves and for pages outside any tree.
  package let level: UInt8

  package var page: PageID { pointer.page }

  /// A read has done as much as it may at once, and has saved its position. Retry it after other work has had its turn.
  package static var yield: PageMissing { PageMissing(pointer: .none, kind: .tree, level: 0) }
  package var isYield: Bool { pointer.isNone }

  package init(pointer: PagePointer, kind: PageKind, level: UInt8) {
    self.pointer = pointer
    self.kind = kind
    self.level = level
  }
}

/// A request to read one page. Pass it to `Store.pageLoaded` together with the bytes.
package struct PageRead: Hashable, Sendable {
  package let missing: PageMissing
  package var page: PageID { missing.page }
  package var fileOffset: UInt64 { page.fileOffset }
  package var count: Int { Page.byteCount }

  package init(_ missing: PageMissing) { self.missing = missing }
}

/// A page does not match its parent's pointer. None of its data has been served.
package struct PageDamage: Error, Hashable, Sendable, CustomStringConvertible {
  package enum Reason: Hashable, Sendable {
    /// The bytes are not a page of this format.
    case notAPage
    /// The header is valid but belongs to another page: a misdirected write.
    case misdirected(found: PageID)
    /// The page is from another epoch: a lost write.
    case otherEpoch(found: Epoch, expected: Epoch)
    case checksum(found: UInt32, expected: UInt32)
    /// The checksum and header match but the contents are invalid, because of a bug in the writer or a crafted page.
    case structure(String)
  }

  package let page: PageID
  package let reason: Reason
  /// The page's offset in the page file, in bytes.
  package var fileOffset: UInt64 { page.fileOffset }

  package init(page: PageID, reason: Reason) {
    self.page = page
    self.reason = reason
  }

  package var description: String {
    let what =
      switch reason {
      case .notAPage: "not a valid page"
      case .misdirected(let found): "it contains page \(found.rawValue) (misdirected write)"
      case .otherEpoch(let found, let expected): "its birth epoch is \(found.rawValue), expected \(expected.rawValue)"
      case .checksum: "its checksum does not match"
      case .structure(let problem): problem
      }
    return "page \(page.rawValue) at offset \(fileOffset) is damaged: \(what)"
  }
}

/// The reason why a `prepare…` call could not guarantee that pass two will succeed.
package enum PrepareFailure: Error, Hashable, Sendable {
  case missing(PageMissing)
  /// All frames are dirty, pinned or reserved. End the batch, complete a checkpoint and retry.
  case outOfMemory
  /// The page file has no free page and may not grow. Deletes may use a reserve that writes may not.
  case diskFull
}

/// The reason why a page file could not be opened. The file is unchanged.
package enum StoreError: Error, Hashable, Sendable, CustomStringConvertible {
  /// Neither superblock has FileStore's magic number.
  case foreign
  /// The file has a different format version.
  case version(found: UInt32, supported: UInt32)
  /// The file belongs to another cluster, node, lane or data directory, as named by `field`.
  case identity(field: String, found: String, expected: String)
  /// Both superblocks are damaged.
  case damaged(first: SuperblockProblem, second: SuperblockProblem)
  /// The file is shorter than the page count in its superblock.
  case truncated(foundBytes: UInt64, expectedBytes: UInt64)

  package var description: String {
    switch self {
    case .foreign: "not a FileStore page file"
    case .version(let found, let supported): "format version \(found); this program reads version \(supported)"
    case .identity(let field, let found, let expected): "\(field) is \(found), expected \(expected)"
    case .damaged(let first, let second): "both superblocks are damaged: \(first.message); \(second.message)"
    case .truncated(let found, let expected): "the file is truncated: \(found) bytes, expected \(expected)"
    }
  }
}

/// A defect in one superblock.
package enum SuperblockProblem: Error, Hashable, Sendable {
  case magic
  case checksum(found: UInt32, expected: UInt32)
  case version(UInt32)
  /// The checksum and version are correct, but a field is invalid.
  case field(String)

  package var message: String {
    switch self {
    case .magic: "wrong magic number"
    case .checksum: "its checksum does not match"
    case .version(let version): "format version \(version)"
    case .field(let problem): problem
    }
  }
}
