/// Whether a session is in a transaction block.
@usableFromInline package enum BlockStatus: Equatable, Sendable {
  case idle
  case inBlock
  /// A statement in the transaction block has failed.
  case failed

  /// Other modules would call the synthesized operator through a witness table, several times for each statement.
  @inlinable package static func == (a: BlockStatus, b: BlockStatus) -> Bool {
    switch (a, b) {
    case (.idle, .idle), (.inBlock, .inBlock), (.failed, .failed): true
    default: false
    }
  }
}
