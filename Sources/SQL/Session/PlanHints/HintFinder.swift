import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// Finds the hints of a statement that is about to be planned: those that are stored for its fingerprint, or else those in its comment.
///
/// A cached plan needs no further check. The comment is part of its `StatementShape`, the stored hints are part of its catalog, and
/// `scopeText` is part of its `PlanningScope`.
struct HintFinder {
  private let node: NodeClient
  private let settings: Settings
  /// Empty if the session ignores them.
  private let stored: [StoredHint]

  init(_ catalog: StoredCatalog, _ settings: Settings, _ node: NodeClient) {
    self.node = node
    self.settings = settings
    let all = catalog.storedHints ?? []
    stored = all.isEmpty || settings.usesHintTable ? all : []
  }

  /// The session's `application_name` if any hint is only for that application, and otherwise nothing.
  private var application: String {
    guard !stored.isEmpty, let name = try? settings.get("application_name").value else { return "" }
    return stored.contains { $0.application == name } ? name : ""
  }

  /// It is the same for sessions whose statements get the same hints.
  var scopeText: String { !settings.usesHints ? "-" : stored.isEmpty ? "" : "+" + application }

  /// Returns nil if the statement has none.
  func hints(of statement: PreparedStatement) -> PlanHints? {
    let hasMark = HintedText.hasMark(statement.ownText)
    guard hasMark || !stored.isEmpty, settings.usesHints else { return nil }
    let comments = hasMark ? scanned(statement).comments : []
    if !stored.isEmpty, let row = storedHint(for: statement) {
      var hints = PlanHintParser.parse(Array(row.text.utf8)[...])
      if !comments.isEmpty { hints.notices.append(Self.notice("hints are stored for the statement")) }
      return hints
    }
    guard var hints = comments.first.map(PlanHintParser.parse) else { return nil }
    if comments.count > 1 { hints.notices.append(Self.notice("only the first such comment of a statement counts")) }
    return hints
  }

  /// Adds a notice if a statement has a comment with hints, although it makes no plan from its own text.
  func rejectComment(of statement: PreparedStatement, because reason: String, _ notices: Notices) {
    guard HintedText.hasMark(statement.ownText), settings.usesHints, !scanned(statement).comments.isEmpty else {
      return
    }
    notices.add(Self.notice(reason))
  }

  /// Returns the fingerprint that the planned part of a statement would have by itself.
  func fingerprint(ofPlannedPartOf statement: PreparedStatement) -> Int64 {
    fingerprint(within: statement) ?? statement.summary(node).fingerprint
  }

  private static func notice(_ reason: String) -> String { "the hints in a comment were not followed: \(reason)" }

  private func scanned(_ statement: PreparedStatement) -> HintedText {
    if statement.hasLongText { node.leaveLane() }
    return HintedText(statement.ownText)
  }

  private func fingerprint(within statement: PreparedStatement) -> Int64? {
    guard statement.mayBeEnclosed, let text = scanned(statement).innerStatement else { return nil }
    return StatementSummary(normalized: StatementNormalizer.normalize(text)).fingerprint
  }

  /// A hint for the whole text precedes one for the statement within it, and one for the application precedes one for all.
  private func storedHint(for statement: PreparedStatement) -> StoredHint? {
    let application = application
    for case let wanted? in [statement.summary(node).fingerprint, fingerprint(within: statement)] {
      let rows = stored.filter { $0.fingerprint == wanted }
      if let row = rows.first(where: { $0.application == application }) ?? rows.first(where: { $0.application.isEmpty })
      {
        return row
      }
    }
    return nil
  }
}
