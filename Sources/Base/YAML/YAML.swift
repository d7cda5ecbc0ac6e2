// YAML reads configuration files with libyaml. It does not import Foundation, which would link ICU's data into `filestored`
// (Docs/Decisions/0007).
//
// `YAMLComposer` turns libyaml's events into a tree of `YAMLNode`s. It resolves aliases and rejects duplicate keys. Scalars stay
// text, because the reader of a setting knows its type. `YAMLMapping` reads single values from the tree by key.

/// A node of a YAML document. An alias is replaced by the node that it refers to.
package struct YAMLNode: Sendable {
  package enum Content: Sendable {
    case scalar(String, ScalarStyle)
    case sequence([YAMLNode])
    /// The entries in the order of the document.
    case mapping([(key: YAMLNode, value: YAMLNode)])
  }

  package enum ScalarStyle: Sendable {
    /// The text may stand for null, a Boolean or the merge key.
    case plain
    /// The scalar is quoted, a block, or tagged `!!str`.
    case string
  }

  package let content: Content
  /// The line on which the node starts, counted from 1.
  package let line: Int

  /// The text of a scalar; nil for a collection.
  package var text: String? {
    if case .scalar(let text, _) = content { text } else { nil }
  }

  /// The text of a plain scalar; nil for any other node.
  var plainText: String? {
    if case .scalar(let text, .plain) = content { text } else { nil }
  }

  /// Returns the root of the only document in `text`, or nil if there is no document.
  package static func parse(_ text: String) throws(YAMLError) -> YAMLNode? { try YAMLComposer(text).singleDocument() }
}

/// A document is not valid YAML, or does not have the expected shape.
package struct YAMLError: Error, Equatable, CustomStringConvertible {
  /// Counted from 1.
  package let line: Int
  package let problem: String

  package var description: String { "line \(line): \(problem)" }
}
