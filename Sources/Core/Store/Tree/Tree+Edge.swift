// An edge of a tree: the first or the last page of each level. Rows are appended and trees are joined at an edge.

enum TreeEdge {
  case first, last

  /// Returns the slot at which the edge continues in an inner page.
  @inline(__always) func slot(_ page: Page) -> Int { self == .first ? 0 : page.count - 1 }
}

extension Store {
  /// Pins the edge and returns its leaf, or nil if the tree is empty.
  func pinEdge(_ tree: UnsafeMutablePointer<Tree>, _ edge: TreeEdge) throws(PageMissing) -> Page? {
    guard tree.pointee.height > 0 else { return nil }
    var level = UInt8(tree.pointee.height - 1)
    var page = try access(tree.pointee.root, .tree, level: level)
    pin(page)
    while level > 0 {
      level -= 1
      page = try access(page.child(edge.slot(page)), .tree, level: level)
      pin(page)
    }
    return page
  }

  /// Descends along an edge of a non-empty tree, records it in `path` and makes every page on it dirty.
  func descend(_ tree: UnsafeMutablePointer<Tree>, along edge: TreeEdge) {
    let leaf = descend(tree) { edge.slot($0) }
    path[0].slot = edge.slot(leaf)
  }

  /// Like `descend(_:along:)`, but returns the pages by level.
  func dirtyEdge(_ tree: UnsafeMutablePointer<Tree>, _ edge: TreeEdge) -> [Page] {
    descend(tree, along: edge)
    return (0..<Int(tree.pointee.height)).map { path[$0].page }
  }
}
